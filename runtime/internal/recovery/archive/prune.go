package archive

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"sluice/runtime/internal/recovery/archive/format"
	"sluice/runtime/internal/recovery/archive/store"
)

// abandonedAfter is the age from which parts without a base are not taken for another member's upload in flight.
const abandonedAfter = 24 * time.Hour

// prune deletes what no restore within Keep needs. Bases go first, so an interruption leaves no broken chain.
func (s *Stage) prune(ctx context.Context, history string) error {
	now := time.Now()
	bases, err := s.list(ctx, history, format.BaseDir, store.Span{})
	catalog := format.NewCatalog(bases, nil)
	if err != nil || len(catalog.Chains) == 0 {
		return err
	}
	n := catalog.Expired(now.Add(-s.cfg.Keep))
	expired, kept := catalog.Chains[:n], catalog.Chains[n:]
	oldest, newest := kept[0].Base, kept[len(kept)-1].Base
	if err := s.deleteBefore(ctx, history, format.BaseDir, oldest.Name(), nil); err != nil {
		return err
	}
	if err := s.deleteBefore(ctx, history, format.LogDir, format.IndexBound(oldest.Index+1), nil); err != nil {
		return err
	}
	abandoned := min(format.TimeBound(now.Add(-abandonedAfter)), newest.Upload)
	return s.deleteBefore(ctx, history, format.PartDir, max(abandoned, oldest.Upload), func(part string) bool {
		owns := func(c format.Chain) bool { return strings.HasPrefix(part, c.Base.Upload) }
		return slices.ContainsFunc(kept, owns) || part > abandoned && !slices.ContainsFunc(expired, owns)
	})
}

// deleteBefore deletes the objects of dir that sort before a bound. spare, if not nil, makes exceptions.
func (s *Stage) deleteBefore(ctx context.Context, history, dir, bound string, spare func(name string) bool) error {
	names, err := s.list(ctx, history, dir, store.Span{Before: bound})
	for _, name := range names {
		if spare != nil && spare(name) {
			continue
		}
		if err := s.cfg.Store.Delete(ctx, path.Join(history, dir, name)); err != nil {
			return fmt.Errorf("delete: %w", err)
		}
	}
	return err
}
