package archive

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/store"
)

// idleRecordsMax bounds the records in a store that refuses deletions.
const idleRecordsMax = 64

// startNoting renews the idle record. A failure loses no change, so it is only logged.
func (s *Stage) startNoting() {
	ctx, c := s.work, &s.core
	history, idle := c.history, c.idle(c.noting.began)
	s.running.Go(func() {
		err := s.noteIdle(ctx, history, idle)
		s.report(ctx, nil, func(now time.Time) {
			if err == nil {
				c.noting.succeed(now)
				return
			}
			if c.noting.failure == nil {
				s.env.Log.Warn("cannot record in the archive whether the cluster is idle; retrying", zap.Error(err))
			}
			c.noting.fail(now, err, retryDelayMax)
		})
	})
}

// noteIdle replaces the records by a new one. If the cluster is not idle, it only deletes the stop records.
func (s *Stage) noteIdle(ctx context.Context, history string, idle bool) error {
	// The listing precedes the barrier, which therefore proves that the listed stops have not ended the cluster.
	old, err := s.list(ctx, history, format.IdleDir, store.Span{})
	var stops []string
	for _, r := range format.ParseIdle(old) {
		if r.IsStop() {
			stops = append(stops, r.Name())
		}
	}
	if err != nil || !idle && stops == nil {
		return err
	}
	if err := s.barrier(ctx); err != nil {
		return err
	}
	undeleted := s.deleteIdle(ctx, history, stops) // a newer record also voids them
	if !idle {
		return undeleted
	}
	record, ok := s.idleRecord(ctx)
	if !ok {
		return undeleted
	}
	old = slices.DeleteFunc(old, func(name string) bool {
		return foreign(name) || name == record.Name() || slices.Contains(stops, name)
	})
	if len(old) < idleRecordsMax {
		if err := s.store(ctx, path.Join(history, format.IdleDir, record.Name()), nil); err != nil {
			return err
		}
	}
	return cmp.Or(undeleted, s.deleteIdle(ctx, history, old))
}

// idleRecord asks the core for the record. The caller has passed a barrier.
func (s *Stage) idleRecord(ctx context.Context) (record format.Idle, ok bool) {
	applied, response := s.cfg.Applied(), make(chan format.Idle, 1)
	s.report(ctx, nil, func(time.Time) {
		if record, ok := s.core.idleRecord(applied); ok {
			response <- record
		}
		close(response)
	})
	select {
	case record, ok = <-response:
	case <-ctx.Done():
	}
	return record, ok
}

func (s *Stage) deleteIdle(ctx context.Context, history string, names []string) error {
	for _, name := range names {
		if err := s.cfg.Store.Delete(ctx, path.Join(history, format.IdleDir, name)); err != nil {
			return fmt.Errorf("delete: %w", err)
		}
	}
	return nil
}

// startStopRecord uploads the record of this member's stop. The member need not be the uploader.
func (s *Stage) startStopRecord(ctx context.Context, in cluster) {
	record, ok := s.core.stopRecord(in)
	if !ok {
		return
	}
	name := path.Join(s.core.history, format.IdleDir, record.Name())
	s.recordingStop = true
	s.running.Go(func() {
		err := s.store(ctx, name, nil)
		s.report(ctx, nil, func(time.Time) {
			s.recordingStop = false
			if err != nil {
				s.env.Log.Warn("cannot record this member's stop in the archive", zap.Error(err))
			}
		})
	})
}
