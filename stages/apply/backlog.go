package apply

import (
	"sync/atomic"
	"time"

	"sluice/tracing"
)

const (
	// backlogShare is the part of the database file by which missed entries may run ahead of a compaction.
	backlogShare = 16
	// backlogBytesMin lets the replay after a crash pass even at the quota.
	backlogBytesMin = 512 << 10
	// queuedBytesMax is about the most by which the entries that a follower has received can grow its file.
	queuedBytesMax = 256 << 20
	// burstGapMax is the most time between two compactions of a burst.
	burstGapMax = int64(time.Second)
	// burstShare is the part of the room under the quota that a burst may write. The file can grow by twice as much.
	burstShare = 8
)

// backlog keeps a member that catches up from outrunning its compactions.
//
// Such a member applies hours of writes in seconds, while the compactor works at its usual pace. The file would grow by
// nearly all that the member has missed, and could exceed a quota that its peers are far from. So apply takes no
// further batch until the compactions that it has passed are committed, which lets new records reuse their pages.
//
// Only missed entries and bursts count. A member that keeps up waits only if an eighth of the room under the quota is
// written within a second between two compactions.
type backlog struct {
	bytes   int64 // of missed entries, applied while a compaction was unfinished
	burst   burst
	waiting atomic.Bool // apply writes, and the compactor reads
}

// burst recognizes entries that were sent in time, but that a link or a stall has held up. They do not count as missed,
// yet arrive all at once. It shows in compactions that follow each other closely, with many bytes between them.
type burst struct {
	compacted, at int64 // the revision of the last compaction, and when it was applied
	bytes         int64 // since the burst began, or since all compactions were last committed
}

// note takes the applied bytes and the compacted revision after them. If they have passed a further compaction of a
// burst, it returns the size of that burst. Otherwise it returns 0.
func (b *burst) note(now, compacted, bytes int64) int64 {
	b.bytes += bytes
	if compacted == b.compacted {
		return 0
	}
	if b.compacted == 0 || now-b.at > burstGapMax {
		b.bytes = 0
	}
	b.compacted, b.at = compacted, now
	return b.bytes
}

// noteMissed accounts for applied batches, after their compactions were handed to the compactor. The database already
// had the entries before first.
func (s *Stage) noteMissed(batches []Message, first uint64, applied *tracing.Stamp) {
	written := applied.Bytes + int64(applied.Count)*putOverhead
	burstBytes := s.backlog.burst.note(applied.Out, s.store.CompactRevision(), written)
	if !s.compacting && len(s.finished) == 0 {
		return
	}
	for _, m := range batches {
		b := m.(Batch)
		for _, e := range b.Entries {
			if b.Missed && e.GetIndex() >= first {
				s.backlog.bytes += int64(len(e.Data)) + putOverhead
			}
		}
	}
	total, inUse := s.cfg.Backend.Size()
	allowed, bursts := total/backlogShare, false
	if quota := s.cfg.Backend.Quota(); quota > 0 {
		allowed = min(allowed, max(quota-total, 0)/4)
		bursts = burstBytes > max((quota-inUse)/burstShare, backlogBytesMin) && s.cfg.LeaderTerm() == 0
	}
	s.backlog.waiting.Store(bursts || s.backlog.bytes > max(allowed, backlogBytesMin))
}

// awaitsCompaction reports whether apply must take no further batch. A member that leads or is stopping receives no
// more missed entries, so it waits only if those that it has might not fit the quota.
func (s *Stage) awaitsCompaction() bool {
	if !s.backlog.waiting.Load() {
		return false
	}
	total, _ := s.cfg.Backend.Size()
	quota := s.cfg.Backend.Quota()
	tight := quota > 0 && quota-total < queuedBytesMax
	select {
	case <-s.cfg.Stopping:
		return tight
	default:
		return tight || s.cfg.LeaderTerm() == 0
	}
}

// clear lets apply go on, once every compaction is committed.
func (b *backlog) clear() {
	b.bytes, b.burst.bytes = 0, 0
	b.waiting.Store(false)
}
