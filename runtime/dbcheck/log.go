package dbcheck

import (
	"errors"
	"fmt"

	"sluice/stages/persist/wal"
)

// LogState is the condition of a write-ahead log.
type LogState int

const (
	LogMissing LogState = iota // the directory does not exist or has no segment
	LogDamaged                 // synced records are lost; a start is refused
	LogTorn                    // the last write is incomplete and not known to be synced; a start discards it
	LogSound
)

// Log describes a write-ahead log.
type Log struct {
	State LogState
	Cause error // why the log is damaged or torn

	MemberID, ClusterID uint64 // zero if no segment header is readable

	// Set for a sound or torn log.
	HardState wal.HardState
	LastIndex uint64        // the highest index of an entry or a snapshot record, committed or not
	Snapshot  wal.Snapshot  // the newest committed snapshot record, where a start begins
	Obsolete  []string      // the segments that a start does not need; they were not examined
	Recovery  *wal.Recovery // for its Contents and Check; its files are closed
}

// CheckLog reads the log in dir as a start would, and needs as much memory. hint is the likely snapshot; a wrong one
// only costs time. An error means that the log could not be examined, not that it is damaged.
//
// The log alone cannot reveal every loss: Recovery.Check also compares it with the database.
func CheckLog(dir string, hint wal.Snapshot) (Log, error) {
	found, err := wal.Inspect(dir, hint)
	if damage, ok := errors.AsType[*wal.DamageError](err); ok {
		owner := wal.Owner(dir)
		return Log{State: LogDamaged, Cause: damage, MemberID: owner.NodeID, ClusterID: owner.ClusterID}, nil
	}
	switch {
	case errors.Is(err, wal.ErrNotFound):
		return Log{State: LogMissing}, nil
	case errors.Is(err, wal.ErrLocked):
		return Log{}, fmt.Errorf("check %s: %w", dir, ErrLocked)
	case err != nil:
		return Log{}, err
	}
	r := found.Recovery
	log := Log{
		State: LogSound, Cause: found.Torn,
		MemberID: r.Contents.Metadata.NodeID, ClusterID: r.Contents.Metadata.ClusterID,
		HardState: r.Contents.HardState,
		LastIndex: r.Snapshot.Index + uint64(len(r.Contents.Entries)),
		Snapshot:  r.Snapshot, Obsolete: found.Obsolete, Recovery: r,
	}
	if found.Torn != nil {
		log.State = LogTorn
	}
	for _, s := range found.Snapshots {
		log.LastIndex = max(log.LastIndex, s.Index)
	}
	return log, nil
}
