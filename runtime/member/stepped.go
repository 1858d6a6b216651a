package member

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/runtime"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/repair"
	"sluice/stages/apply"
	"sluice/stages/persist/wal"
	"sluice/stages/propose"
	"sluice/stages/replicate"
	"sluice/stages/wire"
)

// Stepped is a member for deterministic simulation. It boots like a Member and has the same replicate, persist and
// apply stages and the same wiring, but no goroutines: the caller decides which task runs next. It has the propose
// stage only after AddPropose, and watch, expire and compaction only after AddReaders. It does not defragment. It is
// not safe for concurrent use.
type Stepped struct {
	m        *Member
	log      *steppedLog
	reader   *wal.Reader
	scrubber *SteppedScrubber // nil until Scrub
	propose  *propose.Stepper // nil until AddPropose
	readers  *steppedReaders  // nil until AddReaders
	clock    *func() int64    // AddPropose replaces it; a pointer keeps Stepped comparable
}

// Observer receives what the other stages of a Stepped member send to the propose stage, whether it has one or not.
type Observer interface {
	replicate.Propose
	// Applied is called after each batch or snapshot, with the entries of the batch.
	Applied(entries []*raftpb.Entry)
}

// Task is a unit of work that a goroutine of a running Member would do.
type Task int

// The tasks of a Stepped member.
const (
	TaskReplicate Task = iota // one turn of the raft loop
	TaskPersist               // write and sync the log
	TaskReread                // read old entries for a follower
	TaskApply                 // apply committed entries or install a snapshot
	TaskApplyWork             // handle the results of apply's workers
	TaskSeal                  // seal the backend's buffer and publish a view
	TaskFlush                 // wait for the backend on behalf of a checkpoint
	TaskCommit                // commit sealed buffers to the database
	TaskSnapshot              // make a snapshot for a follower
	TaskPropose               // one turn of propose's loop
	TaskForward               // pass propose's batches and read rounds to replicate
	TaskWatch                 // one turn of watch's loop
	TaskScan                  // read history for watchers that are behind
	TaskExpire                // one turn of expire's loop
	TaskRevoke                // propose expire's revocations
	TaskCompact               // one step of a compaction
)

// applyInput returns the input of the apply stage that t serves.
func (t Task) applyInput() apply.Input {
	switch t {
	case TaskApply:
		return apply.InputLog
	case TaskApplyWork:
		return apply.InputWork
	case TaskSeal:
		return apply.InputBackend
	case TaskFlush:
		return apply.InputFlushes
	default:
		panic(fmt.Sprintf("runtime: unknown task %d", t))
	}
}

// NewStepped opens the data directory and builds the member. Call Begin before the first Step, and Kill at the end.
// A requested repair asks each peer once.
func NewStepped(ctx context.Context, cfg Config, observer Observer) (s *Stepped, err error) {
	once := repairConfig(cfg)
	once.Attempts, once.Interval = 1, 0
	_, err = repair.Open(ctx, once, func() (err error) {
		s, err = openStepped(ctx, cfg, observer)
		return err
	})
	return s, err
}

func openStepped(ctx context.Context, cfg Config, observer Observer) (*Stepped, error) {
	m, err := openStorage(ctx, cfg)
	if err != nil {
		return nil, err
	}
	m.loops = runtime.NewSupervisor(ctx, nil) // the edges use its context
	m.backend.SetManual(func(ctx context.Context) error { return m.apply.Step(ctx, apply.InputBackend) })
	s := &Stepped{m: m, reader: m.boot.WAL.Reader(), clock: new(m.meters.clock)}
	m.meters.clock = func() int64 { return (*s.clock)() }
	err = m.buildStorage(clientEdges{
		apply: observedApply{applyOut{m}, observer}, replicate: observedReplicate{replicatePropose{m}, observer},
		marked: s.offerView, prevWanted: func() bool { return m.watch == nil || m.watch.WantsPrev() },
	})
	if err == nil {
		s.log = &steppedLog{stepped: s, step: s.Step}
		m.backend.Follow(s.log)
		m.buildSafeguards(noProposals{})
		err = m.net.make(m)
	}
	if err != nil {
		s.Kill()
		return nil, err
	}
	return s, nil
}

// AddPropose gives the member the propose stage, and returns it for clients' calls. Call it before Begin. clock returns
// monotonic nanoseconds, and request IDs count from startMillis.
func (s *Stepped) AddPropose(clock func() int64, startMillis int64) *propose.Stepper {
	*s.clock = clock
	cfg := s.m.proposeConfig()
	cfg.Clock, cfg.StartMillis, cfg.Links, cfg.CellsFirst = clock, startMillis, nil, 64 // Links reads the wall clock
	s.m.propose = propose.New(cfg)
	s.m.changes.Checks = func(uint64) bool { return true } // no status is polled, and all members run this code
	s.propose = propose.NewStepper(s.m.propose)
	return s.propose
}

// Recovered returns the log that the member started from.
func (s *Stepped) Recovered() replicate.Boot {
	b := s.m.boot
	return replicate.Boot{HardState: b.HardState.Raft(), Index: b.Index, Term: b.Term, Entries: b.Entries}
}

// Begin runs the stages' start-up work.
func (s *Stepped) Begin(ctx context.Context) error {
	if err := s.m.apply.Begin(ctx); err != nil {
		return err
	}
	return s.m.replicate.Begin()
}

// Raft returns the replicate stage, which takes proposals, reads and ticks. Its mailboxes must not fill up.
func (s *Stepped) Raft() *replicate.Stage { return s.m.replicate }

// View acquires the published view. The caller releases it.
func (s *Stepped) View() *apply.View { return s.m.apply.View() }

// Runnable reports whether task has work.
func (s *Stepped) Runnable(task Task) bool {
	switch m := s.m; task {
	case TaskReplicate:
		return m.replicate.Runnable()
	case TaskPersist:
		return len(m.persistIn.Receiver().Ready()) > 0
	case TaskReread:
		return len(m.rereading.Receiver().Ready()) > 0
	case TaskCommit:
		return s.log.commitRunnable()
	case TaskSnapshot:
		return len(m.snapshots.Requested()) > 0
	case TaskPropose:
		return s.propose != nil && s.propose.LoopRunnable()
	case TaskForward:
		return s.propose != nil && s.propose.ForwarderRunnable()
	case TaskWatch, TaskScan, TaskExpire, TaskRevoke, TaskCompact:
		return s.readers != nil && s.readers[task].runnable()
	default:
		return len(m.apply.Signal(task.applyInput())) > 0
	}
}

// Step runs task if it has work. An error would have stopped a running member.
func (s *Stepped) Step(ctx context.Context, task Task) error {
	if !s.Runnable(task) {
		return nil
	}
	switch m := s.m; task {
	case TaskReplicate:
		return m.replicate.Step()
	case TaskPersist:
		batch, err := m.persistIn.Receiver().TryReceive(nil)
		return errors.Join(err, m.persist.Step(batch))
	case TaskReread:
		batch, err := m.rereading.Receiver().TryReceive(nil)
		m.persist.StepReread(s.reader, batch)
		return err
	case TaskCommit:
		return s.log.commit(ctx)
	case TaskPropose:
		return s.propose.StepLoop(ctx)
	case TaskForward:
		return s.propose.StepForwarder(ctx)
	case TaskWatch, TaskScan, TaskExpire, TaskRevoke, TaskCompact:
		return s.readers[task].step(ctx)
	case TaskSnapshot:
		<-m.snapshots.Requested()
		snapshot, err := m.snapshots.Create(ctx)
		if errors.Is(err, fence.ErrFenced) {
			return nil
		}
		if err != nil {
			return err
		}
		return m.replicate.Offer(ctx, snapshot)
	default:
		<-m.apply.Signal(task.applyInput())
		return m.apply.Step(ctx, task.applyInput())
	}
}

// EndBatch ends the backend's batch interval.
func (s *Stepped) EndBatch() { s.m.backend.Tick() }

// Purge removes old snapshot files and released log segments.
func (s *Stepped) Purge() error {
	m := s.m
	m.logSpace.Reclaim()
	return errors.Join(
		m.boot.Snap.Purge(m.cfg.SnapshotsMax), m.boot.WAL.PurgeInSteps(m.cfg.WALsMax, m.replicate.FirstKept(), nil))
}

// RequestRepair fences the member as outvoted, so that its next start repairs its database.
func (s *Stepped) RequestRepair() error {
	s.m.fence.Raise(fence.DataDiffers, "simulated")
	return repair.Request(s.m.fence)
}

// PassScrub does what an agreed scrub pass would: it lifts the fence and lets the member be a donor.
func (s *Stepped) PassScrub() error {
	s.m.board.Update(func(status *announce.Status) { status.PassAgreed = true })
	return s.m.fence.Lift("simulated")
}

// Kill releases the member's files without writing buffered data, like the death of its process.
func (s *Stepped) Kill() {
	s.m.loops.Cancel(nil)
	if s.m.snapshots != nil {
		s.m.snapshots.Close()
	}
	s.reader.Close()
	if s.m.apply != nil {
		s.m.apply.Close()
	}
	s.m.boot.Abandon()
}

// noProposals discards a Stepped member's own entries, because its caller proposes all entries.
type noProposals struct{}

func (noProposals) Propose(context.Context, *wire.Request, propose.Lane) (wire.Result, error) {
	return wire.Result{}, nil
}
