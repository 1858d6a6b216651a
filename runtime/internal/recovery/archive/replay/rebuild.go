package replay

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path"
	"slices"

	"sluice/runtime/internal/announce"
	"sluice/runtime/internal/dbcheck"
	"sluice/runtime/internal/recovery/archive/format"
)

// Result describes a rebuilt database.
type Result struct {
	History string
	format.Point
}

// Rebuild writes the database at the target to a new file, in the format of member/snap/db. If a base is damaged, an
// older one is used. After a failure the file does not exist.
func (s Source) Rebuild(ctx context.Context, t Target, file string) (Result, error) {
	a, err := s.open(ctx)
	if err != nil {
		return Result{}, err
	}
	h, err := a.only()
	if err != nil {
		return Result{}, err
	}
	chains, err := plan(h.catalog, t)
	if err != nil {
		return Result{}, err
	}
	var first *brokenError
	for _, chain := range chains {
		point, err := a.rebuild(ctx, h, chain, t, math.MaxUint64, file)
		broken, ok := errors.AsType[*brokenError](err)
		if !ok {
			return Result{h.Name, point}, err
		}
		if point.Index != 0 { // past the base, so the chains of older bases have the same problem
			return Result{}, err
		}
		first = cmp.Or(first, broken)
		a.progress(fmt.Sprintf("Skipping a base snapshot: %v", broken.cause), 0, 0)
	}
	first.last = lastBefore(h.catalog, chains[len(chains)-1].Base.Index)
	return Result{}, first
}

// rebuild replays a chain up to the target, or to the end of the segment that reaches indexMax. It returns the point
// that it got to, which is zero if the base is unusable.
func (a *archive) rebuild(
	ctx context.Context, h History, chain format.Chain, t Target, indexMax uint64, file string,
) (point format.Point, err error) {
	if v := chain.Base.ApplyVersion; v != announce.ApplyVersion {
		return point, fmt.Errorf("the chain from %s has apply version %d and this release has %d: "+
			"use the release that wrote it", describe(chain.Base.Point), v, announce.ApplyVersion)
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return point, err
	}
	manifest, err := a.download(ctx, h.Name, chain.Base, f)
	if err = errors.Join(err, f.Close()); err == nil {
		err = checkBase(ctx, h.Name, chain.Base, file)
	}
	if err == nil {
		point, err = a.replay(ctx, h.Name, chain.Base, segmentsTo(chain, t, indexMax), t, manifest, file)
	}
	if err == nil {
		return point, nil
	}
	if _, ok := errors.AsType[*objectError](err); ok {
		err = &brokenError{err, point}
	}
	return point, cmp.Or(os.Remove(file), err)
}

func segmentsTo(chain format.Chain, t Target, indexMax uint64) (segments []format.Segment) {
	last := chain.Base.Point
	for s := range chain.Segments() {
		if last.Index >= indexMax || t.Revision > 0 && last.Revision >= t.Revision ||
			!t.Time.IsZero() && !last.Time.Before(t.Time) {
			break
		}
		segments, last = append(segments, s), s.Point
	}
	return segments
}

func basePath(history string, base format.Base) string {
	return path.Join(history, format.BaseDir, base.Name())
}

// download writes the database of a base to f.
func (a *archive) download(
	ctx context.Context, history string, base format.Base, f *os.File,
) (manifest format.Manifest, err error) {
	step := fmt.Sprintf("Downloading the base snapshot of revision %d", base.Revision)
	content, err := a.read(ctx, basePath(history, base))
	if err != nil {
		return manifest, err
	}
	if err := json.Unmarshal(content, &manifest); err != nil {
		return manifest, &objectError{basePath(history, base), fmt.Errorf("is damaged: %w", err)}
	}
	var written int64
	for _, part := range a.readAll(ctx, manifest.Parts, func(n int) string {
		return path.Join(history, format.PartDir, format.PartName(base.Upload, n))
	}) {
		if part.err != nil {
			return manifest, part.err
		}
		if _, err := f.Write(part.content); err != nil {
			return manifest, err
		}
		written += int64(len(part.content))
		a.progress(step, written, manifest.Bytes)
	}
	return manifest, f.Sync()
}

// checkBase checks the pages and records of a downloaded base before bbolt opens it.
func checkBase(ctx context.Context, history string, base format.Base, file string) error {
	facts, err := dbcheck.Check(ctx, file, dbcheck.Options{Trailer: dbcheck.IgnoreTrailer})
	if damage, ok := errors.AsType[*dbcheck.DamageError](err); ok {
		return &objectError{basePath(history, base), fmt.Errorf("is damaged: %w", damage.Err)}
	}
	if err == nil && (facts.Index != base.Index || facts.Revision != base.Revision) {
		return &objectError{basePath(history, base),
			fmt.Errorf("is damaged: it holds entry %d and revision %d", facts.Index, facts.Revision)}
	}
	return err
}

// replay applies segments to the base in file.
func (a *archive) replay(
	ctx context.Context, history string, base format.Base, segments []format.Segment, t Target,
	manifest format.Manifest, file string,
) (format.Point, error) {
	m, err := openMachine(ctx, file, base.Point, manifest.LeaseTTLMin, a.visit)
	if err != nil {
		return format.Point{}, err
	}
	name := func(i int) string { return path.Join(history, format.LogDir, segments[i].Name()) }
	err = m.run(func() error {
		for i, d := range a.readAll(ctx, len(segments), name) {
			if d.err != nil {
				return d.err
			}
			groups, err := segments[i].Groups(d.content)
			if err != nil {
				return &objectError{name(i), err}
			}
			late := slices.IndexFunc(groups, func(g format.Group) bool { return !t.Time.IsZero() && g.Time.After(t.Time) })
			if late >= 0 {
				groups = groups[:late]
			}
			if err := m.apply(name(i), groups, cmp.Or(t.Revision, math.MaxInt64)); err != nil {
				return err
			}
			a.progress("Replaying the log", int64(i+1), int64(len(segments)))
			if late >= 0 { // more segments follow if the uploader's clock was set back
				break
			}
		}
		return nil
	})
	return m.point, err
}
