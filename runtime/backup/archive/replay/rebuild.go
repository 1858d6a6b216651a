package replay

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"time"

	"sluice/internal/progress"
	"sluice/internal/version"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/dbcheck"
)

// Result describes a rebuilt database.
type Result struct {
	History string
	format.Point
}

// Rebuild writes the database at the target to a new file, in the format of member/snap/db. If a base is damaged, an
// older one is used. A time is either met or refused. After a failure the file does not exist.
func (s Source) Rebuild(ctx context.Context, t Target, file string) (Result, error) {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return Result{}, err
	}
	_ = f.Close() // nothing was written
	result, err := RebuildBeside(ctx, s, t, 0, file)
	if err != nil {
		return Result{}, cmp.Or(os.Remove(file), err)
	}
	return result, nil
}

// RebuildBeside is Source.Rebuild beside a running cluster whose revision is live, or 0 if that is unknown. It
// tells whether anything was written after the archive's end, which then is never assumed. It overwrites file, and
// leaves its removal to the caller.
func RebuildBeside(ctx context.Context, s Source, t Target, live int64, file string) (Result, error) {
	for began := time.Now(); ; {
		result, err := s.rebuild(ctx, search{target: t, began: began, live: live}, file)
		if !errors.Is(err, errGrown) {
			return result, err
		}
	}
}

func (s Source) rebuild(ctx context.Context, search search, file string) (Result, error) {
	h, err := s.openOne(ctx)
	if err != nil {
		return Result{}, err
	}
	h.archive.progress("Listing the archive", 0, 0)
	search.history = h
	for first, last := search.window(); ; first, last = -1, len(h.bases) {
		if err := h.list(ctx, first, last); err != nil {
			return Result{}, err
		}
		point, err := search.rebuild(ctx, file)
		if err == nil {
			return Result{h.Name, point}, nil
		}
		// Once a replay is past its base, the chains of older bases have the same problem.
		if _, broken := errors.AsType[*brokenError](err); !broken || point.Index != 0 || h.whole {
			return Result{}, h.mentionOlder(err, search.target)
		}
	}
}

// rebuild tries each base that leads to the target.
func (s *search) rebuild(ctx context.Context, file string) (format.Point, error) {
	for {
		base, to, err := s.plan(ctx)
		if err != nil {
			return format.Point{}, err
		}
		point, err := s.rebuildFrom(ctx, run{base: base, to: to, file: file})
		broken, ok := errors.AsType[*brokenError](err)
		if !ok || point.Index != 0 {
			return point, err
		}
		s.skip(s.bases[base], broken.cause)
	}
}

// run describes the replay of one chain.
type run struct {
	base  int
	to    goal
	file  string
	visit visitor
	// inspect, if not nil, is called before and after the log is replayed.
	inspect func(m *machine, manifest format.Manifest) error
}

// rebuildFrom replays a chain up to the goal or its end. It returns the point that it got to, which is zero if the base
// is unusable.
func (h *history) rebuildFrom(ctx context.Context, r run) (point format.Point, err error) {
	base := h.bases[r.base]
	if v := base.ApplyVersion; v != version.Apply {
		return point, fmt.Errorf("the chain from %s has apply version %d and this release has %d: "+
			"use the release that wrote it", describe(base.Point), v, version.Apply)
	}
	f, err := os.OpenFile(r.file, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return point, err
	}
	manifest, err := h.download(ctx, base, f)
	if err = errors.Join(err, f.Close()); err == nil {
		err = h.archive.checkBase(ctx, h.basePath(base), base, r.file)
	}
	if err == nil {
		point, err = h.replay(ctx, r, manifest)
	}
	if _, ok := errors.AsType[*objectError](err); ok {
		err = &brokenError{err, point}
	}
	return point, err
}

// download writes the database of a base to f.
func (h *history) download(ctx context.Context, base format.Base, f *os.File) (manifest format.Manifest, err error) {
	a, step := h.archive, fmt.Sprintf("Downloading the base snapshot of revision %d", base.Revision)
	content, err := a.decode(a.fetch(ctx, h.basePath(base)))
	if err != nil {
		return manifest, err
	}
	if err := json.Unmarshal(content.Data, &manifest); err != nil {
		return manifest, &objectError{h.basePath(base), fmt.Errorf("is damaged: %w", err)}
	}
	var written int64
	for _, d := range a.fetchAll(ctx, manifest.Parts, partsAhead, func(n int) string {
		return path.Join(h.Name, format.PartDir, format.PartName(base.Upload, n))
	}) {
		part, err := a.decode(d)
		if err != nil {
			return manifest, err
		}
		written += int64(len(part.Data))
		if written > manifest.Bytes {
			return manifest, &objectError{d.name, fmt.Errorf("is damaged: its base has only %d bytes", manifest.Bytes)}
		}
		if _, err := f.Write(part.Data); err != nil {
			return manifest, err
		}
		a.progress(step, written, manifest.Bytes)
	}
	return manifest, f.Sync()
}

// checkBase checks the pages and records of a downloaded base before bbolt opens it.
func (a *archive) checkBase(ctx context.Context, name string, base format.Base, file string) error {
	facts, err := dbcheck.Check(ctx, file, dbcheck.Options{
		Trailer: dbcheck.IgnoreTrailer, Log: progress.Forward(a.progress),
	})
	if damage, ok := errors.AsType[*dbcheck.DamageError](err); ok {
		return &objectError{name, fmt.Errorf("is damaged: %w", damage.Err)}
	}
	if err == nil && (facts.Index != base.Index || facts.Revision != base.Revision) {
		return &objectError{name, fmt.Errorf("is damaged: it holds entry %d and revision %d", facts.Index, facts.Revision)}
	}
	return err
}

// replay applies a chain's segments to its base, which is in the file.
func (h *history) replay(ctx context.Context, r run, manifest format.Manifest) (format.Point, error) {
	m, err := openMachine(ctx, r.file, h.bases[r.base].Point, manifest.LeaseTTLMin, r.visit,
		progress.Forward(h.archive.progress))
	if err != nil {
		return format.Point{}, err
	}
	inspect := func() error {
		if r.inspect == nil {
			return nil
		}
		return r.inspect(m, manifest)
	}
	err = m.run(func() error {
		if err := inspect(); err != nil {
			return err
		}
		if err := h.follow(ctx, m, r); err != nil {
			return err
		}
		return inspect()
	})
	return m.point, err
}

// follow applies segments. It goes around a damaged one if its entries were uploaded a second time.
func (h *history) follow(ctx context.Context, m *machine, r run) error {
	end := h.catalog.Chains[r.base].End()
	for {
		unreadable, err := h.applySegments(ctx, m, h.catalog.Chains[r.base], r.to)
		if _, damaged := errors.AsType[*objectError](err); !damaged || unreadable.Index == 0 {
			return err
		}
		h.exclude(unreadable)
		if other := h.catalog.Chains[r.base].End(); other.Index < end.Index && !r.to.reachedBy(other) {
			return err
		}
	}
}

// applySegments applies the rest of a chain. If it cannot read a segment, it returns that too.
func (h *history) applySegments(
	ctx context.Context, m *machine, chain format.Chain, to goal,
) (unreadable format.Segment, err error) {
	var segments []format.Segment
	last := m.point
	for s := range chain.Segments() {
		if !to.reachedBy(last) && s.Index > last.Index {
			segments, last = append(segments, s), s.Point
		}
	}
	name := func(i int) string { return h.segmentPath(segments[i]) }
	for i, d := range h.archive.fetchAll(ctx, len(segments), segmentsAhead, name) {
		groups, err := h.archive.groups(segments[i], d)
		if err != nil {
			return segments[i], err
		}
		if err := m.apply(d.name, groups, to); err != nil {
			return unreadable, err
		}
		h.archive.progress("Replaying the log", int64(i+1), int64(len(segments)))
	}
	return unreadable, nil
}
