package archive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/workers/worker"
)

// start runs each job on a goroutine of its own, so that a slow store never keeps the mailbox from being read.
func (s *Stage) start(due jobs) {
	if due.survey {
		s.startSurvey()
	}
	if due.segment != nil {
		s.startSegment(due.segment)
	}
	if due.parts {
		s.startParts()
	}
	if due.manifest {
		s.startManifest()
	}
	if due.note {
		s.startNoting()
	}
	if due.prune != 0 {
		s.startPrune(due.prune)
	}
}

func (s *Stage) startSurvey() {
	ctx, c := s.work, &s.core
	known := knowledge{
		history: c.history, terms: c.newest().terms, cursor: c.cursor, base: c.base.Upload, keys: c.baseKeys, used: c.used,
		first: !c.oriented(), empty: c.baseIndex == 0,
	}
	s.running.Go(func() {
		found, err := s.survey(ctx, known)
		s.report(ctx, err, func(now time.Time) {
			first := !c.oriented()
			vanished := first && err == nil && found.history == c.history && found.base.Index == 0 && c.baseIndex != 0
			if c.surveyed(now, found, err) || vanished {
				s.env.Log.Warn("objects are missing from the archive; uploading again",
					zap.String("history", c.history), zap.Int64("last-restorable-revision", found.end.Revision))
			}
		})
	})
}

// startMove prepares a store that the operator has named in place of another. Each member does so once, so that it
// later takes a missing directory for a share that is not mounted.
func (s *Stage) startMove(ctx context.Context) {
	s.running.Go(func() {
		if err := s.cfg.Create(); err != nil {
			s.env.Log.Warn("cannot create the new archive directory", zap.Error(err))
			return
		}
		s.report(ctx, nil, func(time.Time) { s.location = s.cfg.Location })
	})
}

func (s *Stage) startSegment(marks []mark) {
	if s.writer == nil {
		s.writer = &segmentWriter{reader: s.cfg.NewReader(), encoder: format.Encoder{Recipients: s.cfg.Recipients}}
	}
	ctx, w, history, cursor := s.work, s.writer, s.core.history, s.core.cursor
	s.running.Go(func() {
		segment, bytes, err := s.uploadSegment(ctx, w, history, cursor, marks)
		s.report(ctx, err, func(now time.Time) { s.core.uploaded(now, marks, segment, bytes, err) })
	})
}

func (s *Stage) startParts() {
	ctx, c := s.work, &s.core
	w := s.newBaseWriter(ctx, c.history, c.partBytes)
	s.base = w
	s.running.Go(func() {
		err := w.uploadParts(func(root format.Position) {
			_, databaseBytes := s.cfg.Database.Size()
			s.report(ctx, nil, func(now time.Time) { c.pinned(now, root, databaseBytes) })
		})
		s.report(ctx, err, func(now time.Time) { c.partsUploaded(now, w.size, err) })
	})
}

func (s *Stage) startManifest() {
	ctx, w, at := s.work, s.base, s.core.pinnedStamp
	s.base = nil
	s.running.Go(func() {
		err := w.uploadManifest(at)
		s.report(ctx, err, func(now time.Time) {
			if s.core.based(now, w.base, err) {
				s.cfg.Metrics.gaps.Inc()
				s.env.Log.Warn("the archive has a gap", zap.Int64("before-revision", w.base.Revision))
			}
		})
	})
}

func (s *Stage) startPrune(expired uint64) {
	ctx, history, seen, keep := s.work, s.core.history, s.orphans, s.core.retention()
	s.running.Go(func() {
		result, err := s.prune(ctx, history, expired, keep, seen)
		s.report(ctx, err, func(now time.Time) {
			if err != nil {
				s.cfg.Metrics.pruneFailures.Inc()
			}
			s.orphans = result.orphans
			s.core.pruned(now, result.more, err)
		})
	})
}

// report passes a job's result to the core, unless the job's epoch has ended.
func (s *Stage) report(ctx context.Context, failure error, result func(now time.Time)) {
	select {
	case <-ctx.Done():
	case s.results <- func(now time.Time) {
		if ctx.Err() != nil {
			return
		}
		if errors.Is(failure, errGap) {
			s.env.Log.Warn("starting a new chain in the archive", zap.Error(failure))
		} else if failure != nil {
			s.cfg.Metrics.failures.Inc()
		}
		result(now)
	}:
	}
}

// barrier returns once a quorum has confirmed that the member is up to date.
func (s *Stage) barrier(ctx context.Context) error {
	ctx, cancel := worker.UntilStop(ctx, s.env)
	defer cancel()
	ctx, expire := context.WithTimeout(ctx, s.env.RequestTimeout)
	defer expire()
	if err := s.cfg.Member.Barrier(ctx, nil); err != nil {
		return fmt.Errorf("confirm with a quorum that this member is up to date: %w", err)
	}
	return nil
}

// put completes the encoder's object and stores it.
func (s *Stage) put(ctx context.Context, e *format.Encoder, name string) error {
	object, err := e.Finish(name)
	if err != nil {
		return err
	}
	return s.store(ctx, name, object)
}

func (s *Stage) store(ctx context.Context, name string, object []byte) error {
	if err := errors.Join(s.cfg.Member.Fenced(), s.cfg.CheckRoom(int64(len(object)))); err != nil {
		return err
	}
	if err := s.cfg.Store.Put(ctx, name, object); err != nil {
		return fmt.Errorf("upload: %w", err)
	}
	s.cfg.Metrics.objects.Inc()
	s.cfg.Metrics.bytes.Add(float64(len(object)))
	return nil
}
