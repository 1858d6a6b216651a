package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/version"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/store"
	"sluice/runtime/workers/announce"
	"sluice/stages/wire"
)

// errDiverged means that the archive has entries that this cluster never committed. The cluster was rolled back to
// older files, or a copy of it is running.
var errDiverged = errors.New("the archive holds entries that are not in this cluster's log")

// basesTriedMax is how many of the newest bases a survey looks at to find a complete one.
const basesTriedMax = 3

// knowledge is what the core knew when it asked for a survey.
type knowledge struct {
	history string
	terms   []wire.TermRun
	cursor  format.Position
	base    string // the upload
	keys    string // its label
	used    bool
	first   bool // of the epoch
	empty   bool // this member has not heard of a base in the history
}

// survey finds the end of the history's newest chain. It moves to another history if there is none, or if the log has
// diverged from it. At its first call, it can also move to a peer's later history. It never changes an object.
// A new history is not listed yet, so that its name is announced even if the store is down.
func (s *Stage) survey(ctx context.Context, known knowledge) (found survey, err error) {
	if known.history != "" {
		found, err = s.surveyHistory(ctx, known)
		if err == nil && known.first && known.empty && found.base.Index == 0 {
			// The peers may never have learned this name, and have chosen another.
			found.history, err = s.newestHistory(ctx, known.history)
		}
		if !errors.Is(err, errDiverged) {
			return found, err
		}
		s.env.Log.Warn("leaving the archive's history", zap.String("history", known.history), zap.Error(err))
	}
	history, err := s.nextHistory(ctx, known.history)
	return survey{history: history}, err
}

func (s *Stage) surveyHistory(ctx context.Context, known knowledge) (survey, error) {
	if !known.used { // later, a missing directory is a share that is not mounted
		if err := s.cfg.Create(); err != nil {
			return survey{}, err
		}
	}
	found, err := s.findEnd(ctx, known)
	if err == nil && !known.used && !found.encrypted && s.cfg.Keys == format.Plain && !s.cfg.MayBePlain {
		found.encrypted, err = s.anyEncrypted(ctx)
	}
	if err == nil && known.first && found.end.Index != 0 {
		var names []string
		names, err = s.list(ctx, known.history, format.IdleDir, store.Span{})
		found.idle = announce.Idle{Index: found.end.Index, Until: format.IdleUntil(format.ParseIdle(names), found.end)}
	}
	return found, err
}

// anyEncrypted reports whether the newest base of any history is encrypted. A restored cluster has nothing else to
// tell that its recipients were forgotten.
func (s *Stage) anyEncrypted(ctx context.Context) (bool, error) {
	histories, err := s.list(ctx, "", "", store.Span{})
	for _, history := range histories {
		if _, ok := format.ParseHistory(history); !ok {
			continue
		}
		bases, err := s.listBases(ctx, history)
		var state baseState
		if len(bases) > 0 {
			state, err = s.inspect(ctx, history, bases[len(bases)-1], true)
		}
		if err != nil || state.encrypted {
			return state.encrypted, err
		}
	}
	return false, err
}

func (s *Stage) list(ctx context.Context, history, dir string, within store.Span) ([]string, error) {
	names, err := s.cfg.Store.List(ctx, path.Join(history, dir), within)
	if err != nil {
		return nil, fmt.Errorf("list: %w", err)
	}
	return names, nil
}

// listBases returns the bases of a history, oldest first.
func (s *Stage) listBases(ctx context.Context, history string) (bases []format.Base, err error) {
	names, err := s.list(ctx, history, format.BaseDir, store.Span{})
	for _, name := range names {
		if base, ok := format.ParseBase(name); ok {
			bases = append(bases, base)
		}
	}
	return bases, err
}

func partsOf(upload string) store.Span {
	return store.Span{After: upload, Before: format.UploadBound(upload)}
}

// baseState is what can be learned about a base without its key.
type baseState struct {
	keys                string
	complete, encrypted bool
}

// inspect checks the names of a base's parts and, if download is set, its manifest.
func (s *Stage) inspect(ctx context.Context, history string, base format.Base, download bool) (b baseState, err error) {
	names, err := s.list(ctx, history, format.PartDir, partsOf(base.Upload))
	if err != nil {
		return b, err
	}
	b.keys, b.complete = format.Parts(base.Upload, names)
	b.encrypted = b.keys != "" && b.keys != format.Plain
	if !download {
		return b, nil
	}
	manifest, intact, err := s.download(ctx, path.Join(history, format.BaseDir, base.Name()))
	b.complete, b.encrypted = b.complete && intact, b.encrypted || manifest != nil && format.Encrypted(manifest)
	return b, err
}

// download returns an object if it is intact. Some S3 servers keep the part of an interrupted upload that they have
// received. A member need not be allowed to download, and then takes the object to be intact.
func (s *Stage) download(ctx context.Context, name string) (object []byte, intact bool, err error) {
	for range 2 { // the download may be at fault
		switch object, err = s.cfg.Store.Get(ctx, name); {
		case errors.Is(err, store.ErrNotFound):
			return nil, false, nil
		case err != nil && store.Permanent(err):
			return nil, true, nil
		case err != nil:
			return nil, false, fmt.Errorf("download: %w", err)
		case format.Intact(name, object):
			return object, true, nil
		}
	}
	s.env.Log.Warn("an object of the archive reads as damaged; not relying on it", zap.String("object", name))
	return nil, false, nil
}

func (s *Stage) findEnd(ctx context.Context, known knowledge) (survey, error) {
	found := survey{history: known.history}
	bases, err := s.listBases(ctx, known.history)
	if err != nil || len(bases) == 0 {
		return found, err
	}
	newest := bases[len(bases)-1]
	for _, base := range slices.Backward(bases[max(len(bases)-basesTriedMax, 0):]) {
		state, err := s.inspect(ctx, known.history, base, base.Upload != known.base)
		if err != nil {
			return found, err
		}
		unlabelled := base.Upload == known.base && known.keys != "" && state.keys == "" // its last parts may be gone too
		found.encrypted = found.encrypted || state.encrypted
		if state.complete && !unlabelled {
			found.base, found.keys = base, state.keys
			break
		}
	}
	first := cmp.Or(found.base, newest)
	segments, err := s.list(ctx, known.history, format.LogDir, store.Span{After: format.IndexBound(first.Index + 1)})
	if err != nil {
		return found, err
	}
	catalog := format.NewCatalog([]string{first.Name()}, segments)
	for _, p := range []format.Position{newest.Position, catalog.Newest().Position} {
		if p == known.cursor || p == newest.Position && newest.Upload == known.base {
			continue
		}
		if _, err := s.inLog(ctx, p, known.terms); err != nil {
			return found, err
		}
	}
	found.oldest, found.newest = bases[0].Time, max(newest.Index, catalog.Newest().Index)
	if found.base.Index == 0 {
		return found, nil
	}
	found.segments = len(segments)
	found.end, found.cursor, err = s.endOf(ctx, known, catalog.Chains[0])
	return found, err
}

// endOf returns the end of a chain, and its position if this member can continue from there. A last segment that reads
// as damaged is passed over, so its entries are uploaded again beside it.
func (s *Stage) endOf(
	ctx context.Context, known knowledge, chain format.Chain,
) (end format.Point, cursor format.Position, err error) {
	end = chain.End()
	if known.cursor.Index != 0 && end.Matches(known.cursor) {
		return end, known.cursor, nil
	}
	before, last := chain.Base.Point, format.Segment{Point: chain.Base.Point}
	for segment := range chain.Segments() {
		before, last = last.Point, segment
	}
	if last.Index > chain.Base.Index {
		_, intact, err := s.download(ctx, path.Join(known.history, format.LogDir, last.Name()))
		if err != nil {
			return end, cursor, err
		}
		if !intact {
			end = before
		}
	}
	present, err := s.inLog(ctx, end.Position, known.terms)
	if present && end.ApplyVersion == version.Apply {
		cursor = end.Position
	}
	return end, cursor, err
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
	if err := s.cfg.AwaitStored(ctx, p.Index); err != nil {
		return false, err
	}
	e := s.entry(p.Index, p.Term)
	if e == nil {
		return false, nil
	}
	// Releases up to 0.10.0 did not redact logins.
	if !p.Matches(format.PositionOf(format.Redact(e, new(wire.Request)))) && !p.Matches(format.PositionOf(e)) {
		return false, errDiverged
	}
	return p.Hash != 0 || format.IsLogin(e, new(wire.Request)), nil
}

// basePosition returns the position of a base at an entry. It has no hash if the WAL lacks the entry. Neither has that
// of a login: releases up to 0.10.0 would take the hash of the redacted entry for a diverged log.
func (s *Stage) basePosition(index, term uint64) format.Position {
	e := s.entry(index, term)
	if e == nil || format.IsLogin(e, new(wire.Request)) {
		return format.Position{Index: index, Term: term}
	}
	return format.PositionOf(e)
}

// entry returns an entry of the WAL, or nil if the WAL does not have it.
func (s *Stage) entry(index, term uint64) *raftpb.Entry {
	reader := s.cfg.NewReader()
	defer reader.Close()
	entries, err := reader.Read(index, index, []wire.TermRun{{Index: index, Term: term}}, 0)
	if err != nil {
		return nil
	}
	return wire.NewEntry(entries[0].GetType(), entries[0].GetTerm(), index, slices.Clone(entries[0].Data))
}
