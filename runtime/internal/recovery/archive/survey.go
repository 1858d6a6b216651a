package archive

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"go.uber.org/zap"

	"sluice/runtime/internal/announce"
	"sluice/runtime/internal/recovery/archive/format"
	"sluice/runtime/internal/recovery/archive/store"
	"sluice/stages/wire"
)

// errDiverged means that the archive has entries that this cluster never committed. The cluster was rolled back to
// older files, or a copy of it is running.
var errDiverged = errors.New("the archive holds entries that are not in this cluster's log")

// survey finds the end of the history's newest chain. It moves to another history if there is none, or if the log has
// diverged from it.
// A new history is not listed yet, so that its name is announced even if the store is down.
func (s *Stage) survey(ctx context.Context, history string, terms []wire.TermRun) (found survey, err error) {
	if history != "" {
		if found, err = s.findEnd(ctx, history, terms); !errors.Is(err, errDiverged) {
			return found, err
		}
		s.env.Log.Warn("leaving the archive's history", zap.String("history", history), zap.Error(err))
	}
	if history, err = s.nextHistory(ctx, history); err != nil {
		return survey{}, err
	}
	return survey{history: history}, nil
}

func (s *Stage) list(ctx context.Context, history, dir string, within store.Span) ([]string, error) {
	names, err := s.cfg.Store.List(ctx, path.Join(history, dir), within)
	if err != nil {
		return nil, fmt.Errorf("list: %w", err)
	}
	return names, nil
}

func (s *Stage) findEnd(ctx context.Context, history string, terms []wire.TermRun) (survey, error) {
	found := survey{history: history}
	bases, err := s.list(ctx, history, format.BaseDir, store.Span{})
	newest := format.NewCatalog(bases, nil).Newest()
	if err != nil || newest.Index == 0 {
		return found, err
	}
	segments, err := s.list(ctx, history, format.LogDir, store.Span{After: format.IndexBound(newest.Index + 1)})
	if err != nil {
		return found, err
	}
	catalog := format.NewCatalog(bases, segments)
	chain := catalog.Chains[len(catalog.Chains)-1]
	end := chain.End()
	present, err := s.inLog(ctx, end.Position, terms)
	if last := catalog.Newest(); err == nil && last.Position != end.Position {
		_, err = s.inLog(ctx, last.Position, terms)
	}
	if err != nil {
		return found, err
	}
	if err := s.checkEnd(ctx, history, chain); err != nil {
		return found, err
	}
	found.base, found.end, found.segments = chain.Base, end.Position, len(segments)
	if present && end.ApplyVersion == announce.ApplyVersion {
		found.cursor = end.Position
	}
	return found, nil
}

// checkEnd deletes a chain's last object if it is damaged. Some S3 servers keep the part of an interrupted upload that
// they have received. A member need not be allowed to download, so a failure to do so is ignored.
func (s *Stage) checkEnd(ctx context.Context, history string, chain format.Chain) error {
	name := path.Join(history, format.BaseDir, chain.Base.Name())
	for segment := range chain.Segments() {
		if segment.Position == chain.End().Position {
			name = path.Join(history, format.LogDir, segment.Name())
		}
	}
	if object, err := s.cfg.Store.Get(ctx, name); err != nil || format.Intact(name, object) {
		return nil
	}
	return errors.Join(fmt.Errorf("object %s is damaged; deleting it", name), s.cfg.Store.Delete(ctx, name))
}

// inLog reports whether the WAL still has the entry at p. It returns errDiverged if the log has another one there.
func (s *Stage) inLog(ctx context.Context, p format.Position, terms []wire.TermRun) (bool, error) {
	ahead := func() bool { return p.Index > s.cfg.Applied() || p.Term > s.cfg.Member.Term() }
	if ahead() {
		if err := s.barrier(ctx); err != nil {
			return false, err
		}
		if ahead() {
			return false, errDiverged
		}
	}
	// terms may be older than the entry, so only a later run proves where the entry's run ends.
	if next := slices.IndexFunc(terms, func(r wire.TermRun) bool { return r.Index > p.Index }); next > 0 &&
		terms[next-1].Term != p.Term || next < 0 && terms[len(terms)-1].Term > p.Term {
		return false, errDiverged
	}
	local := s.position(p.Index, p.Term)
	if !local.Matches(p) {
		return false, errDiverged
	}
	return local.Hash != 0 && p.Hash != 0, nil
}

// position returns the position of an entry, without a hash if the WAL does not have it.
func (s *Stage) position(index, term uint64) format.Position {
	reader := s.cfg.NewReader()
	defer reader.Close()
	entries, err := reader.Read(index, index, []wire.TermRun{{Index: index, Term: term}}, 0)
	if err != nil {
		return format.Position{Index: index, Term: term}
	}
	return format.PositionOf(entries[0])
}
