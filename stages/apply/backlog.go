package apply

import "sync/atomic"

// backlogShare is the part of the database file by which missed entries may run ahead of a compaction.
const backlogShare = 16

// backlog keeps a member that catches up from outrunning its compactions.
//
// Such a member applies hours of writes in seconds, while the compactor works at its usual pace. The file would grow by
// nearly all that the member has missed, and could exceed a quota that its peers are far from. So apply takes no
// further batch until the compactions that it has passed are committed, which lets new records reuse their pages.
//
// Only missed entries count. A member that keeps up never waits, however long a compaction takes.
type backlog struct {
	bytes   int64       // of missed entries, applied while a compaction was unfinished
	waiting atomic.Bool // apply writes, and the compactor reads
}

// noteMissed accounts for applied batches, after their compactions were handed to the compactor.
func (s *Stage) noteMissed(batches []Message) {
	if !s.compacting && len(s.finished) == 0 {
		return
	}
	for _, m := range batches {
		if b := m.(Batch); b.Missed {
			for _, e := range b.Entries {
				s.backlog.bytes += int64(len(e.Data)) + putOverhead
			}
		}
	}
	total, _ := s.cfg.Backend.Size()
	allowed := total / backlogShare
	if quota := s.cfg.QuotaBytes; quota > 0 {
		allowed = min(allowed, max(quota-total, 0)/4)
	}
	s.backlog.waiting.Store(s.backlog.bytes > allowed)
}

// clear lets apply go on, once every compaction is committed.
func (b *backlog) clear() {
	b.bytes = 0
	b.waiting.Store(false)
}
