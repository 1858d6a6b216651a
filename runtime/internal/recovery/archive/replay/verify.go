package replay

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"sluice/runtime/internal/dbcheck"
	"sluice/runtime/internal/recovery/archive/format"
)

// Verdict is the result of verifying one base and the log up to the next.
type Verdict struct {
	History     string
	First, Last format.Point // what was replayed; zero if nothing was
	Err         error
}

// Verify replays every chain of the selected histories in a temporary directory, and reports each. It returns an error
// only if it could not finish.
func (s Source) Verify(ctx context.Context, report func(Verdict)) (err error) {
	a, err := s.open(ctx)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "sluice-verify-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	for _, h := range a.histories {
		for i, chain := range h.catalog.Chains {
			next := uint64(math.MaxUint64)
			if i+1 < len(h.catalog.Chains) {
				next = h.catalog.Chains[i+1].Base.Index
			}
			v := Verdict{History: h.Name, First: chain.Base.Point}
			v.Last, v.Err = a.verify(ctx, h, chain, next, filepath.Join(dir, "db"))
			broken, ok := errors.AsType[*brokenError](v.Err)
			if v.Err != nil && !ok {
				return v.Err
			}
			if ok && v.Last.Index == 0 {
				v.First, broken.last = format.Point{}, lastBefore(h.catalog, chain.Base.Index)
			}
			report(v)
		}
		for _, hole := range h.Holes {
			report(Verdict{History: h.Name, Err: hole})
		}
	}
	return nil
}

func (a *archive) verify(
	ctx context.Context, h History, chain format.Chain, indexMax uint64, file string,
) (format.Point, error) {
	last, err := a.rebuild(ctx, h, chain, Target{}, indexMax, file)
	if err != nil {
		return last, err
	}
	if _, err := dbcheck.Check(ctx, file, dbcheck.Options{Trailer: dbcheck.IgnoreTrailer}); err != nil {
		return last, fmt.Errorf("check the database at %s: %w", describe(last), err)
	}
	return last, os.Remove(file)
}
