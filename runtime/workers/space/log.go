package space

import (
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
	"sluice/stages/replicate"
)

// Log decides how many old log segments their volume can afford, and when they are given up ahead of their time.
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

// Retention returns the bytes of the log that --max-wals keeps anyway, and those for which the volume has room. It
// never waits for the volume.
func (l Log) Retention() (kept, room int64) {
	switch {
	case l.WALsMax == 0:
		return unlimited, unlimited
	case l.Cramped():
		return 0, 0
	}
	segment := l.Volumes.cfg.SegmentBytes
	full := int64(min(uint64(l.WALsMax-1), uint64(unlimited/segment))) // the newest segment may be empty
	return full * segment, l.Volumes.retentionRoom.Load()
}

// roomForRetention returns the size to which the log may grow on its volume v for a member that lags. That leaves the
// reserve, a copy of the database with the room that it must leave, and as much again for segments that await a purge.
func (s *Volumes) roomForRetention(v volume, load Load) int64 {
	room := v.free - v.reserve - 2*logSegmentsMin*s.cfg.SegmentBytes
	if v.database {
		room -= load.Database
	}
	// No member can use a longer log, so its files need not be listed.
	if room > replicate.TransferFactor*(load.Database+s.cfg.SegmentBytes) {
		return room
	}
	return max(room+fileBytes(s.cfg.LogDir), 0)
}

// CheckpointWanted reports whether an early snapshot would free space.
func (l Log) CheckpointWanted() bool { return l.Cramped() && l.WAL.Releasable() }

// Reclaim purges ahead of the regular pass, which reports any errors. A follower that needs the purged entries gets a
// snapshot.
func (l Log) Reclaim() {
	if l.Cramped() {
		_ = l.WAL.Purge(1)
		_ = l.Snap.Purge(l.SnapshotsMax)
	}
}
