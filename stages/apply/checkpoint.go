package apply

import (
	"context"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/mailbox"
)

// flush is what the flusher waits for: everything sealed so far is durable. It comes back to apply when it is done.
type flush struct {
	generation  int
	sealed      <-chan struct{}  // closed once the changes are sealed; nil if they already are
	checkpoint  *raftpb.Snapshot // a disk snapshot waits for it
	compactions int              // this many finished compactions wait for it
	lowered     bool             // a lower storage version waits for it
}

// RunFlusher is the worker that waits for the disk in place of the applier: at most for one checkpoint, one group of
// compactions and one storage version. It ends with mailbox.ErrClosed after Run.
func (s *Stage) RunFlusher(ctx context.Context) error {
	for {
		batch, err := s.flushes.Receiver().Receive(ctx, nil)
		if err != nil {
			return err
		}
		if err := s.awaitFlushes(ctx, batch); err != nil {
			return err
		}
	}
}

// awaitFlushes reports each flush to apply once everything sealed before it is durable.
func (s *Stage) awaitFlushes(ctx context.Context, batch []flush) error {
	for _, f := range batch {
		if f.sealed != nil {
			select {
			case <-f.sealed:
			case <-s.stopped:
				return mailbox.ErrClosed
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		if err := s.cfg.Backend.Flushed(ctx); err != nil {
			return fmt.Errorf("flush the backend: %w", err)
		}
		if err := s.work.Sender(mailbox.Wait).Send(ctx, work{flushed: &f}); err != nil {
			return err
		}
	}
	return nil
}

// flushLater seals and has the flusher wait for it. There is room: see flushesMax.
//
// If the writer is behind, the seal is postponed. Waiting for it would hold up requests and compactions, and the
// entries that piled up meanwhile would reach the file before their compactions.
func (s *Stage) flushLater(ctx context.Context, f flush) error {
	if s.cfg.Backend.Behind() {
		f.sealed = s.cfg.Backend.Demand()
	} else if err := s.seal(ctx); err != nil {
		return err
	}
	f.generation = s.generation
	if err := s.flushes.Sender(mailbox.Refuse).Send(ctx, f); err != nil {
		return fmt.Errorf("request a flush at entry %d: %w", s.core.index, err)
	}
	return nil
}

// checkpointIfDue begins a disk snapshot at the entry applied last, when there are more than enough entries above
// the one before or a lower cluster version asks for one. The database must be durable up to it before the
// snapshot may be: a start from the two the other way round has no database to start from.
//
// Rule: contract/disk-and-peer.md sections 3 and 17.12.
func (s *Stage) checkpointIfDue(ctx context.Context) error {
	c := s.core
	due := s.forced || c.index-min(s.checkpoints, c.index) > s.cfg.CheckpointEntries ||
		s.cfg.CheckpointBytes > 0 && s.logBytes > s.cfg.CheckpointBytes && c.index > s.checkpoints ||
		s.cfg.CheckpointWanted != nil && c.index > s.checkpoints && s.cfg.CheckpointWanted()
	if !due || s.checkpoint != nil {
		return nil
	}
	table := c.members.Table()
	index, term := c.index, c.term
	s.checkpoint = &raftpb.Snapshot{
		Data:     s.cfg.Image(table),
		Metadata: &raftpb.SnapshotMetadata{Index: &index, Term: &term, ConfState: table.ConfState()},
	}
	s.log.Info("triggering snapshot",
		zap.Uint64("local-member-applied-index", c.index), zap.Uint64("local-member-snapshot-index", s.checkpoints),
		zap.Uint64("local-member-snapshot-count", s.cfg.CheckpointEntries), zap.Bool("snapshot-forced", s.forced))
	s.forced, s.checkpoints, s.logBytes = false, c.index, 0
	s.downgrading.Store(c.storageTooNew())
	return s.flushLater(ctx, flush{checkpoint: s.checkpoint})
}

// flushDone goes on with what waited for a flush. Nothing waits for that of a database that was replaced meanwhile.
func (s *Stage) flushDone(ctx context.Context, f *flush) error {
	if f.generation != s.generation {
		return nil
	}
	if f.compactions > 0 {
		if err := s.compactionsDurable(ctx, f.compactions); err != nil {
			return err
		}
	}
	if f.lowered {
		s.announceDowngrade()
	}
	if f.checkpoint == nil {
		return nil
	}
	s.checkpoint = nil
	s.cfg.Out.Acknowledge(Ack{Index: s.core.index, Checkpoint: f.checkpoint})
	if !s.cfg.CheckpointsConfirmed {
		s.CheckpointSaved(f.checkpoint.GetMetadata().GetIndex())
	}
	return s.checkpointIfDue(ctx)
}
