package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/scratch"
	"sluice/runtime/dbcheck"
	"sluice/stages/apply"
	"sluice/stages/apply/backend"
)

// Verdict is the result of verifying one base and the log up to the next.
type Verdict struct {
	History     string
	First, Last format.Point // what was replayed; zero if nothing was
	Err         error
}

// Verify replays every chain of the selected histories in a temporary file, newest first, and reports each. It
// returns an error only if it could not finish.
func (s Source) Verify(ctx context.Context, report func(Verdict)) error {
	return s.VerifySince(ctx, time.Time{}, report)
}

// VerifySince is Verify for the chains that the points from since on need. That always includes the newest.
func (s Source) VerifySince(ctx context.Context, since time.Time, report func(Verdict)) error {
	return VerifyIdle(ctx, s, since, func(v Verdict, _ time.Time) { report(v) })
}

// VerifyIdle is Source.VerifySince that also reports until when Last was still the cluster's state, or the zero time.
func VerifyIdle(ctx context.Context, s Source, since time.Time, report func(Verdict, time.Time)) error {
	a, err := s.open(ctx)
	if err != nil {
		return err
	}
	for _, h := range a.histories {
		v := verifier{history: h, report: report}
		if err := v.run(ctx, since); err != nil {
			return err
		}
	}
	return nil
}

// state is what a database holds after an entry.
type state struct {
	point       format.Point
	digest      apply.Digest
	leaseTTLMin int64
}

// verifier verifies one history.
type verifier struct {
	*history
	report func(v Verdict, idleUntil time.Time)
	later  state // of the base that was verified before, which is the next one; zero if that was unusable
}

func (v *verifier) run(ctx context.Context, since time.Time) error {
	m := v.momentOf(since)
	if err := v.listFrom(ctx, v.lastBase(func(b format.Base) bool { return m.notAfter(b.Time) })); err != nil {
		return err
	}
	idle, err := v.listIdle(ctx)
	if err != nil {
		return err
	}
	holes := v.holes()
	for i, base := range slices.Backward(v.bases) {
		verdict := Verdict{History: v.Name, First: base.Point}
		verdict.Err = scratch.With(func(file string) (err error) {
			verdict.Last, err = v.chain(ctx, i, file)
			return err
		})
		if errors.Is(verdict.Err, errMissing) {
			left, err := v.listBases(ctx)
			if err != nil {
				return err
			}
			if len(left) > 0 && left[0].Name() > base.Name() && i < len(v.bases)-1 {
				break // the cluster has pruned this chain and all before it
			}
		}
		broken, isBroken := errors.AsType[*brokenError](verdict.Err)
		if _, differs := errors.AsType[*differsError](verdict.Err); verdict.Err != nil && !isBroken && !differs &&
			(!errors.Is(verdict.Err, format.ErrEncrypted) || len(v.archive.decoder.Identities) == 0) {
			return verdict.Err
		}
		if verdict.Last.Index == 0 {
			verdict.First = (format.Point{})
			if isBroken {
				broken.last = lastBefore(v.catalog, base.Index)
			}
		}
		v.report(verdict, format.IdleUntil(idle, verdict.Last))
	}
	for _, hole := range holes {
		v.report(Verdict{History: v.Name, Err: hole}, time.Time{})
	}
	return nil
}

// chain replays the log from base i up to the next base, and compares the result with that.
func (v *verifier) chain(ctx context.Context, i int, file string) (format.Point, error) {
	to, later := noGoal, v.later
	if i+1 < len(v.bases) {
		to = goalAt(v.bases[i+1].Index)
	}
	var states []state
	last, err := v.rebuildFrom(ctx, run{base: i, to: to, file: file, inspect: func(m *machine, f format.Manifest) error {
		digest, err := m.digest()
		if _, damaged := errors.AsType[*backend.DamageError](err); damaged {
			return &objectError{v.basePath(v.bases[i]), fmt.Errorf("is damaged: %w", err)}
		}
		states = append(states, state{m.point, digest, f.LeaseTTLMin})
		return err
	}})
	v.later = (state{})
	if len(states) == 0 {
		return format.Point{}, err
	}
	v.later = states[0]
	if err != nil {
		return last, err
	}
	if _, err := dbcheck.Check(ctx, file, dbcheck.Options{Trailer: dbcheck.IgnoreTrailer}); err != nil {
		return last, fmt.Errorf("check the database at %s: %w", describe(last), err)
	}
	if last.Index != later.point.Index {
		return last, nil
	}
	if tables := differences(states[1], later); tables != nil {
		return last, &differsError{earlier: v.bases[i].Point, later: later.point, tables: tables}
	}
	return last, nil
}

func differences(a, b state) (tables []string) {
	if a.digest.SliceDigest != b.digest.SliceDigest {
		tables = append(tables, "keys")
	}
	if a.digest.Leases != b.digest.Leases && a.leaseTTLMin == b.leaseTTLMin {
		tables = append(tables, "leases")
	}
	if a.digest.Auth != b.digest.Auth {
		tables = append(tables, "users or roles")
	}
	return tables
}

// differsError is a base that contradicts the base and the log before it.
type differsError struct {
	earlier, later format.Point
	tables         []string
}

func (e *differsError) Error() string {
	return fmt.Sprintf("the base snapshot at %s differs in its %s from a replay of the one at revision %d, so one of "+
		"them holds a member's damage; restore with --base-before %d to avoid the later one",
		describe(e.later), strings.Join(e.tables, " and "), e.earlier.Revision, e.later.Revision)
}
