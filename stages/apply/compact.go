package apply

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"go.uber.org/zap"

	"sluice/internal/pacer"
	"sluice/internal/progress"
	"sluice/mailbox"
	"sluice/stages/apply/mvcc"
)

// compaction is a job of the compactor.
type compaction struct {
	c          *mvcc.Compaction
	generation int
	begun      time.Time
}

// finished is a compaction whose last deletes are written, and its figures for the log.
type finished struct {
	revision int64
	hash     uint32
	begun    time.Time
	deleted  int
}

// compacted is one step of the compactor.
type compacted struct {
	compaction
	deletes []mvcc.Deletion
	total   int // records deleted so far, these included
	done    bool
}

const (
	sweepPerStep   = 2048             // keys of the index that one step of a sweep visits, for a millisecond at most
	deletesPerStep = 128              // records that apply deletes before it looks for entries again
	milliseconds   = time.Millisecond // the unit of the compaction histograms
)

// A portion is what the deletes of one commit make bbolt rewrite. bbolt holds it on the heap, and cannot reuse the old
// pages until two commits later, so it bounds both the memory of a compaction and the growth of the file.
const (
	portionBytes, portionBytesMax = 1 << 20, 8 << 20
	// portionSlackBytes is the free space that the smallest portions need. If it enlarged them, each compaction would
	// grow the file a little more than the one before.
	portionSlackBytes = 4 * portionBytes
	// portionLead is the ratio of a portion to the clients' uncommitted writes, so that a compaction outruns a burst.
	portionLead = 4
	// outrunInterval is how often that ratio is checked while a portion waits for its commit.
	outrunInterval = 100 * time.Millisecond
)

// rewrites is what the compactor carries from one compaction to the next, so that the bounds of a portion also hold for
// many small compactions.
type rewrites struct {
	uncommitted  int64 // bytes that the deletes since the last awaited commit rewrite
	initialBytes int64 // the size of the file before the current backlog of compactions; 0 without a backlog
}

// nextCompaction gives the compactor the oldest compaction that is due, if it has none. The published view must
// not be older than the compaction.
func (s *Stage) nextCompaction() {
	if s.compacting {
		return
	}
	c := s.store.NextCompaction()
	if c == nil {
		return
	}
	job := compaction{c: c, generation: s.generation, begun: s.cfg.Clock.Now()}
	// A job that still waits there belongs to a database that an Install has replaced.
	if err := s.jobs.Sender(mailbox.Latest).Send(context.Background(), job); err != nil {
		panic("apply: compactor: " + err.Error()) // only the end of Run closes its mailbox
	}
	s.compacting = true
}

// RunCompactor is the worker that looks for the records which compactions have made unreachable. It reads views
// and sends apply what to delete, in small steps with pauses, so that neither disk nor applier is busy with it
// for long. It ends with mailbox.ErrClosed after Run.
func (s *Stage) RunCompactor(ctx context.Context) error {
	var r rewrites
	for {
		batch, err := s.jobs.Receiver().Receive(ctx, nil)
		if err != nil {
			return err
		}
		for _, job := range batch {
			if err := s.compact(ctx, job, &r); err != nil {
				return err
			}
		}
	}
}

// compact carries out one compaction, then has the index swept.
func (s *Stage) compact(ctx context.Context, job compaction, r *rewrites) error {
	if r.initialBytes == 0 {
		r.initialBytes, _ = s.cfg.Backend.Size()
	}
	done, err := s.deleteAll(ctx, job, r)
	if !done || !s.overdue(job) {
		r.initialBytes = 0
	}
	if !done {
		return err
	}
	send := s.work.Sender(mailbox.Wait)
	for {
		swept := make(chan bool, 1)
		if err := send.Send(ctx, work{swept: swept}); err != nil {
			return err
		}
		select {
		case done := <-swept:
			if done {
				return nil
			}
		case <-s.stopped:
			return mailbox.ErrClosed
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err := s.rest(ctx, s.cfg.CompactionPause); err != nil {
			return err
		}
	}
}

// deleteAll sends apply the deletes of a compaction. It pauses after every CompactionRecordsMax records; these may be a
// gigabyte, so it also gives way in between, to requests on the processor and to the log on the disk. False without an
// error: the database was replaced by a snapshot, which knows nothing of the compaction.
func (s *Stage) deleteAll(ctx context.Context, job compaction, r *rewrites) (done bool, err error) {
	send := s.work.Sender(mailbox.Wait)
	pace := s.cfg.Requests.Pace()
	step, records := compacted{compaction: job}, s.cfg.CompactionRecordsMax
	writes := s.cfg.Pacer.Begin(pacer.Compaction, func() bool { return s.overdue(job) })
	defer writes.End()
	reached := progress.Begin(s.log, "compacting", job.c.Revision(), progress.Revisions)
	defer reached.End()
	portion := s.nextPortion(writes, r.initialBytes)
	var buffered bool        // the latest deletes only cancel puts in memory, so they rewrite nothing
	var took time.Duration   // by the scans since the last pause
	var waited time.Duration // for commits and permits, which counts towards the pauses
	for {
		begun, before, disturbed := s.cfg.Clock.Now(), job.c.Scanned(), job.c.Disturbed()
		if !s.scanStep(&step, records-before%records) {
			return false, nil
		}
		took += s.cfg.Clock.Now().Sub(begun)
		step.total += len(step.deletes)
		for _, this := range step.parts() {
			if err := send.Send(ctx, work{compacted: this}); err != nil {
				return false, err
			}
			pace.GiveWay()
		}
		since := s.cfg.Clock.Now()
		if len(step.deletes) > 0 {
			buffered = s.inOpenBuffer(step.deletes[0].Key)
			reached.Set(int64(binary.BigEndian.Uint64(step.deletes[0].Key)))
		}
		if !buffered {
			r.uncommitted += job.c.Disturbed() - disturbed
		}
		full := r.uncommitted >= portion
		if full {
			if err := writes.Write(r.uncommitted, func() error { return s.commitUnlessOutrun(ctx, job, r) }); err != nil {
				return false, err
			}
		}
		if step.done {
			s.cfg.Metrics.CompactionPause.Observe(inMilliseconds(took))
			return true, nil
		}
		if full {
			portion = s.nextPortion(writes, r.initialBytes)
			waited += s.cfg.Clock.Now().Sub(since)
		}
		if job.c.Scanned() > before && job.c.Scanned()%records == 0 {
			s.cfg.Metrics.CompactionPause.Observe(inMilliseconds(took))
			served := min(waited, s.cfg.CompactionPause)
			took, waited = 0, waited-served
			if err := s.rest(ctx, s.cfg.CompactionPause-served); err != nil {
				return false, err
			}
		}
	}
}

// inOpenBuffer reports whether a record has not been sealed yet. Its key starts with its main revision.
func (s *Stage) inOpenBuffer(key []byte) bool {
	return int64(binary.BigEndian.Uint64(key)) > s.sealedRevision.Load()
}

// nextPortion waits for a permit, and returns the size of the next portion. Pacing can only make it smaller.
// initialBytes is the size of the file before the compactions began.
func (s *Stage) nextPortion(writes *pacer.Job, initialBytes int64) int64 {
	bound := s.portionBound()
	if permitted, paced := writes.Permit(s.stopped, bound); paced {
		return min(permitted, bound)
	}
	total, inUse := s.cfg.Backend.Size()
	return max(bound, portionBytes+reusableBytes(initialBytes, total, inUse, s.cfg.Backend.Occupied()))
}

// portionBound returns the size of a portion that keeps ahead of the clients' writes.
func (s *Stage) portionBound() int64 {
	return min(max(portionBytes, portionLead*s.cfg.Backend.UnflushedBytes()), portionBytesMax)
}

// reusableBytes returns how much a portion can take from the free pages, which saves commits without growing the file.
// Two successive portions share those pages, and the most recently freed ones are still occupied. The rest may be too
// scattered for large values, so the growth so far counts against the largest portion.
func reusableBytes(initial, total, inUse, occupied int64) int64 {
	grown := max(total-initial, 0)
	return max(min((total-grown-inUse-portionSlackBytes)/2, total-occupied, portionBytesMax-portionBytes-grown), 0)
}

// scanStep finds the deletes among the next records. It reports false if the database was replaced.
func (s *Stage) scanStep(step *compacted, records int) bool {
	v := s.View()
	defer v.Release() // also when damage ends the scan, or the file would stay locked
	if v.generation != step.generation {
		return false
	}
	step.deletes, step.done = step.c.Next(v.KV, records)
	return true
}

// overdue reports whether a compaction has fallen behind: apply waits for it, or the next one is due.
func (s *Stage) overdue(job compaction) bool {
	if s.backlog.waiting.Load() {
		return true
	}
	v := s.View()
	defer v.Release()
	return v.KV.CompactRevision() > job.c.Revision()
}

// commitUnlessOutrun commits the uncommitted rewrites. It stops waiting if the next compaction is due, and the writes
// that arrive meanwhile allow a larger portion. On a stalled disk, those writes would otherwise reach the file before
// the deletes that cancel them.
func (s *Stage) commitUnlessOutrun(ctx context.Context, job compaction, r *rewrites) error {
	var commit sync.WaitGroup
	defer commit.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	commit.Go(func() { done <- s.commitDeletes(ctx) })
	for {
		select {
		case err := <-done:
			r.uncommitted = 0
			return err
		case <-time.After(outrunInterval):
			if s.portionBound() > r.uncommitted && s.overdue(job) {
				return nil
			}
		}
	}
}

// commitDeletes waits until the deletes that were sent to apply are durable.
func (s *Stage) commitDeletes(ctx context.Context) error {
	reached := make(chan struct{}) // without it, the seal could overtake deletes that are still in the mailbox
	if err := s.work.Sender(mailbox.Wait).Send(ctx, work{reached: reached}); err != nil {
		return err
	}
	if err := s.await(ctx, reached); err != nil {
		return err
	}
	if err := s.await(ctx, s.cfg.Backend.Demand()); err != nil {
		return err
	}
	if err := s.cfg.Backend.Flushed(ctx); err != nil {
		return fmt.Errorf("flush the deletes of a compaction: %w", err)
	}
	return nil
}

// parts cuts a step into such that apply is not busy with for long. The last one ends it.
func (c compacted) parts() (parts []*compacted) {
	deletes := c.deletes
	for {
		part := c
		part.deletes = deletes[:min(len(deletes), deletesPerStep)]
		deletes = deletes[len(part.deletes):]
		part.done = c.done && len(deletes) == 0
		parts = append(parts, &part)
		if len(deletes) == 0 {
			return parts
		}
	}
}

// await waits until done is closed.
func (s *Stage) await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-s.stopped:
		return mailbox.ErrClosed
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// rest is the compactor's pause. It takes none while apply waits for it.
func (s *Stage) rest(ctx context.Context, d time.Duration) error {
	if s.backlog.waiting.Load() {
		return nil
	}
	return s.pause(ctx, d)
}

// pause lets others have the disk and the applier for d.
func (s *Stage) pause(ctx context.Context, d time.Duration) error {
	select {
	case <-s.cfg.Clock.After(d):
		return nil
	case <-s.stopped:
		return mailbox.ErrClosed
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// compactionStep writes the deletes of one step. After the last one, the next compaction continues the same portion.
// If each waited for a commit, a member with a slow disk would apply writes faster than it compacts.
func (s *Stage) compactionStep(ctx context.Context, step *compacted) error {
	if step.generation != s.generation {
		return nil
	}
	s.store.CompactionDeletes(step.deletes)
	if !step.done {
		return nil
	}
	s.store.FinishCompaction(step.c)
	s.publish() // the hash of the compaction can be asked for from now on
	s.compacting = false
	s.nextCompaction()
	s.finished = append(s.finished, finished{step.c.Revision(), step.c.Hash(), step.begun, step.total})
	if len(s.finished) > 1 { // compactionsDurable requests the next flush
		return nil
	}
	return s.flushLater(ctx, flush{compactions: 1})
}

// compactionsDurable ends the n oldest finished compactions, and requests one flush for the others.
func (s *Stage) compactionsDurable(ctx context.Context, n int) error {
	for _, f := range s.finished[:n] {
		s.compactionDurable(f)
	}
	if s.finished = slices.Delete(s.finished, 0, n); len(s.finished) == 0 {
		if !s.compacting {
			s.backlog.clear()
		}
		return nil
	}
	return s.flushLater(ctx, flush{compactions: len(s.finished)})
}

// compactionDurable logs a compaction and releases the requests that wait for it.
func (s *Stage) compactionDurable(f finished) {
	s.closePhysical(f.revision)
	now := s.cfg.Clock.Now()
	total, inUse := s.Size()
	s.log.Info("finished scheduled compaction",
		zap.Int64("compact-revision", f.revision),
		zap.Duration("took", now.Sub(f.begun)),
		zap.Int("number-of-keys-compacted", f.deleted),
		zap.Uint32("hash", f.hash),
		zap.Int64("current-db-size-bytes", total),
		zap.String("current-db-size", humanize.Bytes(uint64(total))),
		zap.Int64("current-db-size-in-use-bytes", inUse),
		zap.String("current-db-size-in-use", humanize.Bytes(uint64(inUse))),
	)
	s.cfg.Metrics.CompactionLast.Set(float64(now.Unix()))
	s.cfg.Metrics.CompactionTotal.Observe(inMilliseconds(now.Sub(f.begun)))
}

// closePhysical tells those who wait for a compaction up to rev. Later ones wait on.
func (s *Stage) closePhysical(rev int64) {
	n := 0
	for _, p := range s.physical {
		if p.rev <= rev {
			close(p.done)
			continue
		}
		s.physical[n] = p
		n++
	}
	clear(s.physical[n:])
	s.physical = s.physical[:n]
}

func (s *Stage) sweep() (done bool) {
	begun := s.cfg.Clock.Now()
	done = s.store.SweepIndex(sweepPerStep)
	s.cfg.Metrics.IndexPause.Observe(inMilliseconds(s.cfg.Clock.Now().Sub(begun)))
	if done {
		s.publish() // an idle member would go on showing, and holding, the compacted history
	}
	return done
}

func inMilliseconds(d time.Duration) float64 { return float64(d) / float64(milliseconds) }
