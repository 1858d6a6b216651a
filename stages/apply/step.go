package apply

import (
	"context"
	"fmt"

	"sluice/mailbox"
)

// Input is a source of work for Step.
type Input int

// Run serves the first three inputs, and RunFlusher the last.
const (
	InputLog     Input = iota // committed entries and snapshots from replicate
	InputWork                 // results from the workers
	InputBackend              // the backend's request for a seal or a new view
	InputFlushes              // checkpoints and compactions that wait for a backend commit
)

// Begin announces the loaded state to the other stages. Run calls Begin once and then Step whenever an input has work.
// A simulator makes the same calls itself, from one goroutine, with the backend in manual mode.
func (s *Stage) Begin(ctx context.Context) error { return s.announce(ctx, false) }

// Signal returns the channel that yields a token when in has work. The log has none while apply waits for a compaction,
// so call it again after each Step.
func (s *Stage) Signal(in Input) <-chan struct{} {
	switch in {
	case InputLog:
		if s.awaitsCompaction() {
			return nil
		}
		return s.cfg.Log.Ready()
	case InputWork:
		return s.work.Receiver().Ready()
	case InputBackend:
		return s.cfg.Backend.Wanted()
	case InputFlushes:
		return s.flushes.Receiver().Ready()
	default:
		panic(fmt.Sprintf("apply: unknown input %d", in))
	}
}

// Step processes the work queued at in. Once the log mailbox is closed and empty, it makes the state durable and
// returns mailbox.ErrClosed.
func (s *Stage) Step(ctx context.Context, in Input) error {
	switch in {
	case InputLog:
		if closed, err := s.takeLog(ctx); !closed {
			return err
		}
		if err := s.flushAll(ctx); err != nil {
			return err
		}
		return mailbox.ErrClosed
	case InputWork:
		return s.takeWork(ctx)
	case InputBackend:
		return s.refresh(ctx)
	case InputFlushes:
		batch, err := s.flushes.Receiver().TryReceive(nil)
		if err != nil {
			return err
		}
		return s.awaitFlushes(ctx, batch)
	default:
		panic(fmt.Sprintf("apply: unknown input %d", in))
	}
}

// Compactor takes the place of RunCompactor in a simulator. It finds and deletes the same records, without pacing.
type Compactor struct {
	Stage *Stage
	step  *compacted // nil between compactions
}

// Runnable reports whether a compaction is due or unfinished.
func (c *Compactor) Runnable() bool { return c.step != nil || len(c.Stage.jobs.Receiver().Ready()) > 0 }

// Step compacts the next records, or sweeps the index after the last one.
func (c *Compactor) Step(ctx context.Context) error {
	s := c.Stage
	switch {
	case c.step == nil:
		jobs, err := s.jobs.Receiver().TryReceive(nil)
		if len(jobs) > 0 {
			c.step = &compacted{compaction: jobs[0]}
		}
		return err
	case c.step.done:
		if s.sweep() {
			c.step = nil
		}
	case s.scanStep(c.step, s.cfg.CompactionRecordsMax):
		return s.compactionStep(ctx, c.step)
	default:
		c.step = nil
	}
	return nil
}
