package apply

import "sync/atomic"

const (
	// backlogShare is the part of the database file by which missed entries may run ahead of a compaction.
	backlogShare = 16
	// backlogBytesMin lets the replay after a crash pass even at the quota.
	backlogBytesMin = 512 << 10
	// queuedBytesMax is about the most by which the entries that a follower has received can grow its file.
	queuedBytesMax = 256 << 20
)

// backlog keeps a member that catches up from outrunning its compactions.
//
// Such a member applies hours of writes in seconds, while the compactor works at its usual pace. The file would grow by
// nearly all that the member has missed, and could exceed a quota that its peers are far from. So apply takes no
// further batch until the compactions that it has passed are committed, which lets new records reuse their pages.
//
// A follower cannot always tell that it has missed entries: a link or a stall may have held up those that were sent in
// time. So it also waits once any entries have used up much of the room under its quota. With room to spare, a member
// that keeps up never waits, however long a compaction takes.
type backlog struct {
	// The bytes that were applied while a compaction was unfinished: of missed entries, and of all that came from a leader.
	missed, followed int64

	waiting atomic.Bool // apply writes, and the compactor reads
}

// noteMissed accounts for applied batches, after their compactions were handed to the compactor. The database already
// had the entries before first.
func (s *Stage) noteMissed(batches []Message, first uint64) {
	if !s.compacting && len(s.finished) == 0 {
		return
	}
	follows := s.cfg.LeaderTerm() == 0
	for _, m := range batches {
		b := m.(Batch)
		for _, e := range b.Entries {
			if e.GetIndex() < first {
				continue
			}
			bytes := int64(len(e.Data)) + putOverhead
			if b.Missed {
				s.backlog.missed += bytes
			}
			if follows {
				s.backlog.followed += bytes
			}
		}
	}
	total, inUse := s.cfg.Backend.Size()
	allowed, cramped := total/backlogShare, false
	if quota := s.cfg.QuotaBytes; quota > 0 {
		allowed = min(allowed, max(quota-total, 0)/4)
		cramped = s.backlog.followed > max((quota-inUse)/4, backlogBytesMin)
	}
	s.backlog.waiting.Store(cramped || s.backlog.missed > max(allowed, backlogBytesMin))
}

// awaitsCompaction reports whether apply must take no further batch. A member that leads or is stopping receives no
// more missed entries, so it waits only if those that it has might not fit the quota.
func (s *Stage) awaitsCompaction() bool {
	if !s.backlog.waiting.Load() {
		return false
	}
	total, _ := s.cfg.Backend.Size()
	tight := s.cfg.QuotaBytes > 0 && s.cfg.QuotaBytes-total < queuedBytesMax
	select {
	case <-s.cfg.Stopping:
		return tight
	default:
		return tight || s.cfg.LeaderTerm() == 0
	}
}

// clear lets apply go on, once every compaction is committed.
func (b *backlog) clear() {
	b.missed, b.followed = 0, 0
	b.waiting.Store(false)
}
