package measure

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice/bench/load/fleet"
	"sluice/bench/report/term"
	"sluice/runtime/settings"
	"sluice/server/cli/tune"
)

const (
	// varies stands for the value of a setting on which the members disagree.
	varies = "(varies)"
	// restoreTimeout is how long restoring retries a member that is unreachable.
	restoreTimeout = 15 * time.Second
)

// live is the subject that changes the settings of a running cluster.
type live struct {
	*target
	members []*liveMember
}

type liveMember struct {
	*tune.Member
	original map[string]string // the varied settings' values before the sweep
	touched  bool              // a change has been sent, whatever its outcome
}

// openLive connects, records each member's settings, and warms the cluster up with one run.
func openLive(ctx context.Context, o *sweepOptions, w *term.Writer) (subject, error) {
	var names []string
	for _, p := range grid(o.axes) {
		for _, c := range changes(o.axes, p) {
			if !tunable(c) {
				return nil, fmt.Errorf("%s cannot change while a member runs; sweep it without --endpoints", c.Name)
			}
			if settings.MustLookup(c.Name).Guarded {
				return nil, fmt.Errorf("a change of %s can raise an alarm or delete data; sweep it without --endpoints", c.Name)
			}
			names = append(names, c.Name)
		}
	}
	t, err := o.open(ctx, nil)
	if err != nil {
		return nil, err
	}
	s := &live{target: t}
	if err = s.record(ctx, names); err == nil {
		w.Linef("Writing under %s, which is removed afterwards.\nThese settings are restored afterwards:",
			t.session.Prefix)
		for _, m := range s.members {
			w.Linef("  %s: %s", m.Name, m.originalText())
		}
		w.Linef("")
		if o.fleet == nil { // its fill is not part of the score
			_, err = t.run(ctx, o.workloads[0], uint64(o.rounds)) // so that no point pays for creating the keys
		}
	}
	if err != nil {
		return nil, errors.Join(err, s.close(ctx))
	}
	return s, nil
}

// record reads the named settings of all members, and checks that each member may be changed.
func (s *live) record(ctx context.Context, names []string) error {
	ctx, cancel := context.WithTimeout(ctx, s.remote.CommandTimeout)
	defer cancel()
	members, err := s.tuner.Members(ctx)
	if err != nil {
		return fmt.Errorf("a sweep must change the cluster's settings: %w", err)
	}
	for _, m := range members {
		list, err := m.List(ctx)
		if err == nil {
			_, err = m.Change(ctx, nil)
		}
		if err != nil {
			return fmt.Errorf("cannot change the settings of member %s: %w", m.Name, err)
		}
		original := map[string]string{}
		for _, name := range names {
			i := slices.IndexFunc(list, func(v settings.Value) bool { return v.Name == name })
			if i < 0 {
				return fmt.Errorf("member %s has no tunable setting %s", m.Name, name)
			}
			original[name] = list[i].Value
		}
		s.members = append(s.members, &liveMember{Member: m, original: original})
	}
	return nil
}

func (m *liveMember) originalText() string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(m.original)) {
		words = append(words, name+"="+m.original[name])
	}
	return strings.Join(words, " ")
}

func (s *live) unchanged(name string) string {
	value := s.members[0].original[name]
	if slices.ContainsFunc(s.members, func(m *liveMember) bool { return m.original[name] != value }) {
		return varies
	}
	return value
}

func (s *live) run(ctx context.Context, changes []settings.Change, seed uint64) (Run, error) {
	for _, m := range s.members {
		values := maps.Clone(m.original)
		for _, c := range changes {
			values[c.Name] = canonical(c.Name, c.Value)
		}
		// An abandoned request could take effect after the restore, so an interrupt does not cancel it.
		call, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.remote.CommandTimeout)
		m.touched = true
		_, err := m.Change(call, values)
		cancel()
		if err != nil {
			return Run{}, fmt.Errorf("change the settings of member %s: %w", m.Name, err)
		}
	}
	if s.fleet != nil {
		return fleetRun(s.runFleet(ctx, func(*fleet.Trial) {}))
	}
	return s.target.run(ctx, s.workloads[0], seed)
}

func (s *live) command(changes []settings.Change) []string {
	return s.tuneCommand(s.tuner.Command(pairs(changes, "")...))
}

// close restores the settings first, so that the keys are removed at full speed.
func (s *live) close(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	pending := slices.DeleteFunc(slices.Clone(s.members), func(m *liveMember) bool { return !m.touched })
	var failures []error
	for deadline := time.Now().Add(restoreTimeout); ; time.Sleep(500 * time.Millisecond) {
		failures = nil
		pending = slices.DeleteFunc(pending, func(m *liveMember) bool {
			err := s.restore(ctx, m)
			if err != nil {
				failures = append(failures, fmt.Errorf("restore the settings of member %s: %w\n"+
					"If it is still running, set %s on it with sluice tune", m.Name, err, m.originalText()))
			}
			return err == nil
		})
		if len(pending) == 0 || time.Now().After(deadline) {
			return errors.Join(append(failures, s.target.close(ctx))...)
		}
	}
}

// restore gives a member its original values. After a failure it looks the member up again, since it may have
// restarted.
func (s *live) restore(ctx context.Context, m *liveMember) error {
	ctx, cancel := context.WithTimeout(ctx, restoreTimeout/3)
	defer cancel()
	_, err := m.Change(ctx, m.original)
	if err != nil {
		members, _ := s.tuner.Members(ctx) // without a list, the next attempt takes the old route
		if i := slices.IndexFunc(members, func(now *tune.Member) bool { return now.ID == m.ID }); i >= 0 {
			m.Member = members[i]
		}
	}
	return err
}
