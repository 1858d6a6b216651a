package persist

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/internal/pacer"
	"sluice/internal/reclaim"
	"sluice/mailbox"
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
	"sluice/tracing"
)

const (
	// BatchBytesMax is the most, and at first the value, of SetBatchBytes.
	BatchBytesMax = wal.FlushBytesMax
	// SlowSync is how long an fdatasync may take without a warning.
	SlowSync = time.Second
	// PurgeInterval is the time between two passes of Purge.
	PurgeInterval = 30 * time.Second
	// purgeBacklog is the number of segments to remove above which purging is urgent.
	purgeBacklog = 12
)

// Metrics are fed by the stage; nil ones are discarded. The comments name etcd's metrics.
type Metrics struct {
	WALFsync  tracing.Observer // etcd_disk_wal_fsync_duration_seconds
	WALWrite  tracing.Observer // etcd_disk_wal_write_duration_seconds; one per write of a batch
	WALBytes  tracing.Counter  // etcd_disk_wal_write_bytes_total, a gauge there
	SnapFsync tracing.Observer // etcd_snap_fsync_duration_seconds
	SnapSave  tracing.Observer // etcd_debugging_snap_save_total_duration_seconds
	Snap      snap.Metrics
}

// Config is what the stage needs. All fields but FirstKept, Meter, Metrics, Now and Pacer are required.
type Config struct {
	In   mailbox.Receiver[Message]
	Back mailbox.Receiver[Reread] // of Reread; at most one waits
	Out  Out
	WAL  *wal.WAL  // becomes the stage's own: Run closes it
	Snap *snap.Dir // becomes the stage's own
	Log  *zap.Logger

	// FirstKept returns the first entry that Purge must leave readable, whatever MaxWALs says; 0 for none.
	FirstKept func() uint64

	MaxWALs      uint // --max-wals, 0 keeps all
	MaxSnapshots uint // --max-snapshots, 0 keeps all
	Meter        *tracing.Stage
	Metrics      Metrics
	Now          func() int64 // monotonic nanoseconds; nil is tracing.Clock
	Pacer        *pacer.Pacer // is told of every sync, and paces Purge
}

// Stage is the stage; see the package comment.
type Stage struct {
	// Fixed at New.
	Config

	// Owned by Run.
	core   core
	linger linger
	plan   plan
	batch  []Message
	spent  spent // on the plan that is carried out

	// Published: when the write that is going on began, by Now; 0 while there is none. Run alone writes it.
	busy atomic.Int64
	// Published: the bytes that end a merged batch. SetBatchBytes writes it, Run reads it.
	batchBytes atomic.Int64
	// Published: in nanoseconds. SetLinger writes it, Run reads it.
	lingerMax atomic.Int64
	// Published: entries that wait because of SetLinger and SetBatchBytes. Run writes them.
	atLinger, atBatchBytes mailbox.Gate
}

// Gates returns the limits of this stage that can make entries wait, by name.
func (s *Stage) Gates() map[string]*mailbox.Gate {
	return map[string]*mailbox.Gate{"batch-persist-linger": &s.atLinger, "batch-persist-bytes": &s.atBatchBytes}
}

// spent is the time that the disk has taken.
type spent struct{ write, sync time.Duration }

// SetBatchBytes sets the bytes that end a merged batch, at most BatchBytesMax, so that the buffer and the wait for an
// answer stay bounded when big entries queue up. A larger single message is written in parts. Any goroutine.
func (s *Stage) SetBatchBytes(n int64) { s.batchBytes.Store(min(n, BatchBytesMax)) }

// SetLinger sets how long a sync may wait for more entries; 0 is never. Any goroutine may call it.
func (s *Stage) SetLinger(d time.Duration) { s.lingerMax.Store(int64(d)) }

// Stalled returns for how long the write that is going on has taken; 0 while nothing is written. Any goroutine.
func (s *Stage) Stalled() time.Duration {
	began := s.busy.Load()
	if began == 0 {
		return 0
	}
	return time.Duration(s.Now() - began)
}

// New returns the stage, to continue the log where it was opened.
func New(c Config) *Stage {
	if c.Snap != nil {
		c.Snap.SetMetrics(c.Metrics.Snap)
	}
	for _, o := range []*tracing.Observer{&c.Metrics.WALFsync, &c.Metrics.WALWrite, &c.Metrics.SnapFsync,
		&c.Metrics.SnapSave} {
		if *o == nil {
			*o = tracing.Nop
		}
	}
	if c.Metrics.WALBytes == nil {
		c.Metrics.WALBytes = tracing.Nop
	}
	if c.FirstKept == nil {
		c.FirstKept = func() uint64 { return 0 }
	}
	if c.Now == nil {
		c.Now = tracing.Clock
	}
	s := &Stage{Config: c, core: core{state: c.WAL.State(), last: c.WAL.LastIndex()}}
	s.SetBatchBytes(BatchBytesMax)
	s.SetLinger(LingerDefault)
	return s
}

// Run is the stage. It ends with ErrClosed, the orderly end, once its mailbox is closed and empty and the log
// is written to its last record; with the context's error at once; with any other error when the disk failed:
// then the member must stop, since nobody knows what the disk holds.
func (s *Stage) Run(ctx context.Context) error {
	defer s.WAL.Abandon() // after Close a no-op
	for {
		batch, err := s.receive(ctx)
		if errors.Is(err, mailbox.ErrClosed) {
			if err := s.WAL.Close(); err != nil {
				return fmt.Errorf("close log: %w", err)
			}
			return err
		}
		if err != nil {
			return err
		}
		if err := s.Step(batch); err != nil {
			return err
		}
		clear(batch) // what was written need not stay in memory
		s.batch = batch
	}
}

// execute carries the plan out and acknowledges it.
func (s *Stage) execute(in int64, depth int) error {
	p := &s.plan
	s.spent = spent{}
	s.busy.Store(cmp.Or(in, 1))
	defer s.busy.Store(0)
	for i := range p.steps {
		if err := s.write(&p.steps[i]); err != nil {
			return err
		}
	}
	if p.sync || s.WAL.Buffered() >= wal.BufferBytesMax {
		if err := s.flush(p.sync); err != nil {
			return err
		}
	}
	if err := s.release(p); err != nil {
		return err
	}
	out := s.Now()
	if p.entries > 0 {
		s.linger.synced(p.entries, s.WAL.SyncTime(), out)
	}
	s.Meter.Record(tracing.Stamp{
		Term: p.term, First: p.first, Last: p.last, In: in, Out: out,
		Depth: int32(depth), Count: int32(p.entries), Bytes: int64(p.bytes), Write: s.spent.write, Sync: s.spent.sync,
	})
	ack := p.ack
	p.reset()
	if err := s.Out.Acknowledge(ack); err != nil {
		return fmt.Errorf("acknowledge %d appends: %w", ack.Appends, err)
	}
	return nil
}

// write encodes one step into the log's buffer; a snapshot file goes to the disk at once.
func (s *Stage) write(st *step) error {
	switch {
	case st.entries != nil:
		for _, e := range st.entries {
			s.WAL.AppendEntry(e)
			if s.WAL.Buffered() < wal.FlushBytesMax {
				continue
			}
			if err := s.flush(true); err != nil {
				return err
			}
		}
	case st.file != nil:
		start := s.Now()
		timing, err := s.Snap.Save(st.file)
		if err != nil {
			return err
		}
		s.spent.sync += timing
		s.Metrics.SnapFsync.Observe(timing.Seconds())
		s.Metrics.SnapSave.Observe(seconds(s.Now() - start))
	case st.record != nil:
		s.WAL.AppendSnapshot(*st.record)
	default:
		s.WAL.AppendState(st.state)
	}
	return nil
}

// flush hands the buffer to the disk.
func (s *Stage) flush(sync bool) error {
	if sync {
		s.Pacer.Syncing()
	}
	t, err := s.WAL.Flush(sync)
	if err != nil {
		return fmt.Errorf("write log: %w", err)
	}
	s.spent.write += t.Write
	s.spent.sync += t.Sync
	s.Metrics.WALWrite.Observe(t.Write.Seconds())
	s.Metrics.WALBytes.Add(float64(t.Bytes))
	if !sync {
		return nil
	}
	s.Metrics.WALFsync.Observe(t.Sync.Seconds())
	s.Pacer.Synced(t.Write+t.Sync, int64(t.Bytes))
	if t.Sync > SlowSync {
		s.Log.Warn("slow fdatasync", zap.Duration("took", t.Sync), zap.Duration("expected-duration", SlowSync))
	}
	return nil
}

// release gives up what a durable snapshot makes useless. Database copies go only with a checkpoint: it says
// that apply is past all that it was told to install.
func (s *Stage) release(p *plan) error {
	if p.saved == 0 {
		return nil
	}
	s.WAL.Release(p.release)
	s.Log.Info("saved snapshot to disk", zap.Uint64("snapshot-index", p.saved))
	if p.ack.CheckpointIndex == 0 {
		return nil
	}
	removed, err := s.Snap.ReleaseDB(p.ack.CheckpointIndex)
	for _, name := range removed {
		s.Log.Info("removed a received database that is no longer needed", zap.String("path", name))
	}
	return err
}

func seconds(ns int64) float64 { return time.Duration(ns).Seconds() }

// Prepare is a worker beside Run that keeps the next segment ready, see wal.WAL.Prepare. It ends with
// ErrClosed when Run has ended, or with a disk error that must stop the member.
func (s *Stage) Prepare(ctx context.Context) error {
	err := s.WAL.Prepare(ctx)
	if errors.Is(err, wal.ErrClosed) {
		return mailbox.ErrClosed
	}
	return err
}

// Reread is a worker beside Run that reads entries back from the log's segments. It ends with ErrClosed once its
// mailbox is closed, or when ctx ends. What cannot be read is the asker's matter.
func (s *Stage) Reread(ctx context.Context) error {
	r := s.WAL.Reader()
	var batch []Reread
	for {
		var err error
		if batch, err = s.Back.Receive(ctx, batch[:0]); err != nil {
			return err
		}
		s.StepReread(r, batch)
	}
}

// Purge is a worker beside Run that removes the oldest snapshot files and released segments,
// now and every PurgeInterval, until Run has ended (ErrClosed) or ctx ends. A file that cannot be removed is
// tried again; only a warning tells.
func (s *Stage) Purge(ctx context.Context) error {
	tick := time.NewTicker(PurgeInterval)
	defer tick.Stop()
	stop := make(chan struct{})
	go func() {
		defer close(stop)
		select {
		case <-ctx.Done():
		case <-s.WAL.Closed():
		}
	}()
	for {
		if err := s.Snap.Purge(s.MaxSnapshots); err != nil {
			s.Log.Warn("failed to purge snapshot files", zap.Error(err))
		}
		if err := s.purgeSegments(stop); err != nil {
			s.Log.Warn("failed to purge WAL files", zap.Error(err))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.WAL.Closed():
			return mailbox.ErrClosed
		case <-tick.C:
		}
	}
}

// purgeSegments removes the released segments that are not kept, as one job of the pacer.
func (s *Stage) purgeSegments(stop <-chan struct{}) error {
	var backlog int
	job := s.Pacer.Begin(pacer.Purge, func() bool { return backlog > purgeBacklog })
	defer job.End()
	permit := reclaim.Paced(job, stop)
	return s.WAL.PurgeInSteps(s.MaxWALs, s.FirstKept(), func(left int) int64 {
		backlog = left
		return permit()
	})
}
