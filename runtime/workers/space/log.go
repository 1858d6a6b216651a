package space

import (
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
)

// Log decides when old log segments are given up ahead of their time, because their volume is short of space.
type Log struct {
	WAL                   *wal.WAL
	Snap                  *snap.Dir
	WALsMax, SnapshotsMax uint
	Volumes               *Volumes
	VoterDown             func() bool // another voter is not connected
}

// Cramped reports whether old segments should be given up at once. --max-wals=0 keeps them all.
//
// While a voter is down, that waits until the room is needed. The voter may return when nothing can commit without
// it, this member may have restarted by then, and a snapshot may not fit on the voter's volume.
func (l Log) Cramped() bool {
	return l.WALsMax > 0 && l.WAL.Cramped() && (!l.VoterDown() || l.Volumes.logMustYield.Load())
}

// mustYield reports whether the log's volume v is about to reach its reserve, or to lack room for a copy of the
// database that would fit without the log. A defragmentation needs that room.
func (s *Volumes) mustYield(v volume, load Load) bool {
	margin := s.cfg.SegmentBytes / 4
	if v.free-v.reserve < min(margin, v.reserve/4) {
		return true
	}
	spare := v.free - v.floor() - v.worstCase(load) - (load.Database - load.FreePages)
	return v.database && v.free-v.reserve < s.cfg.SegmentBytes && spare < margin && spare+fileBytes(s.cfg.LogDir) >= 0
}

// CheckpointWanted reports whether an early snapshot would free space.
func (l Log) CheckpointWanted() bool { return l.Cramped() && l.WAL.Releasable() }

// Reclaim purges ahead of the regular pass, which reports any errors.
func (l Log) Reclaim() {
	if l.Cramped() {
		_ = l.WAL.Purge(1)
		_ = l.Snap.Purge(l.SnapshotsMax)
	}
}
