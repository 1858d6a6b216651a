package archive

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/store"
)

const (
	// prunedBasesMax bounds what one pass deletes.
	prunedBasesMax = 4
	// abandonedAfter is how long parts must have been seen without a base. Until then they may be in flight.
	abandonedAfter = 24 * time.Hour
)

// orphans holds when each upload without a base was first seen.
type orphans map[string]time.Time

// pruneResult is the outcome of a pass.
type pruneResult struct {
	more    bool
	orphans orphans
}

// prune deletes what precedes the newest complete base up to the entry expired. Bases go first, so an interruption
// leaves no broken chain.
func (s *Stage) prune(
	ctx context.Context, history string, expired uint64, keep time.Duration, seen orphans,
) (r pruneResult, err error) {
	r.orphans = seen
	bases, err := s.listBases(ctx, history)
	if err != nil {
		return r, err
	}
	keeper := -1
	for i := len(bases) - 1; i >= 0 && keeper < 0; i-- {
		if bases[i].Index > expired {
			continue
		}
		state, err := s.inspect(ctx, history, bases[i], true)
		if err != nil {
			return r, err
		}
		if state.complete && state.keys != "" {
			keeper = i
		}
	}
	if keeper < 0 {
		return r, nil
	}
	n := min(keeper, prunedBasesMax)
	for _, base := range bases[:n] {
		s.env.Log.Info("deleting an expired base snapshot from the archive", zap.String("history", history),
			zap.Int64("revision", base.Revision), zap.Time("time", base.Time), zap.Duration("retention", keep))
	}
	if err := s.deleteChains(ctx, history, bases[:n], bases[n]); err != nil {
		return r, err
	}
	r.more = n < keeper
	r.orphans, err = s.deleteOrphans(ctx, history, bases, bases[keeper].Upload, seen)
	return r, err
}

// deleteChains deletes the bases before oldest with their parts, and the log that only they need.
func (s *Stage) deleteChains(ctx context.Context, history string, before []format.Base, oldest format.Base) error {
	if _, err := s.deleteAll(ctx, history, format.BaseDir, store.Span{Before: oldest.Name()}); err != nil {
		return err
	}
	for _, base := range before {
		if _, err := s.deleteAll(ctx, history, format.PartDir, partsOf(base.Upload)); err != nil {
			return err
		}
	}
	n, err := s.deleteAll(ctx, history, format.LogDir, store.Span{Before: format.IndexBound(oldest.Index + 1)})
	if n > 0 {
		s.env.Log.Info("deleted expired log from the archive", zap.String("history", history),
			zap.Int("segments", n), zap.Int64("first-restorable-revision", oldest.Revision))
	}
	return err
}

// deleteOrphans deletes the parts that sort before an upload and have had no base for long.
func (s *Stage) deleteOrphans(
	ctx context.Context, history string, bases []format.Base, before string, seen orphans,
) (orphans, error) {
	names, err := s.list(ctx, history, format.PartDir, store.Span{Before: before})
	if err != nil {
		return seen, err
	}
	now, found := time.Now(), orphans{}
	for _, name := range names {
		upload := format.UploadOf(name)
		if !foreign(name) && !slices.ContainsFunc(bases, func(b format.Base) bool { return b.Upload == upload }) {
			found[upload] = seen[upload]
			if found[upload].IsZero() {
				found[upload] = now
			}
		}
	}
	for upload, since := range found {
		if now.Sub(since) < abandonedAfter {
			continue
		}
		s.env.Log.Info("deleting an abandoned upload from the archive", zap.String("upload", upload))
		if _, err := s.deleteAll(ctx, history, format.PartDir, partsOf(upload)); err != nil {
			return found, err
		}
	}
	return found, nil
}

// foreign reports whether a name is not the archive's. Those start with an index or a date, also as temporary files.
func foreign(name string) bool {
	const digits = len("20300101")
	return len(name) < digits || strings.Trim(name[:digits], "0123456789") != ""
}

// deleteAll deletes a span of dir, and returns the number of objects that it has deleted.
func (s *Stage) deleteAll(ctx context.Context, history, dir string, within store.Span) (int, error) {
	names, err := s.list(ctx, history, dir, within)
	names = slices.DeleteFunc(names, foreign)
	for i, name := range names {
		if err := s.cfg.Store.Delete(ctx, path.Join(history, dir, name)); err != nil {
			return i, fmt.Errorf("delete: %w", err)
		}
	}
	return len(names), err
}
