package measure

import (
	"context"
	"errors"
	"fmt"
	goruntime "runtime"
	"slices"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/load/fleet"
	"sluice/bench/report/saved"
	"sluice/bench/report/term"
	"sluice/bench/stats"
	"sluice/runtime/settings"
)

const (
	axesMax     = 2
	pointsMax   = 100
	defaultAxis = "flight-bytes=1KiB,8KiB,512KiB,4MiB"
)

const sweepUsage = `Usage: %[1]s sweep [flags]

Measures throughput for several values of one or two settings, and says whether any of them differs from the ` +
	`default by more than noise. Each run starts temporary members. With --endpoints it changes the settings of a ` +
	`running Sluice cluster instead, and restores each member's values afterwards. With the fleet workload, it compares ` +
	`writes per CPU second, or with --nodes max the most nodes that pass.

  %[1]s sweep --vary flight-bytes=1KiB,8KiB,512KiB
  %[1]s sweep --vary batch-propose=1,4096 --endpoints 127.0.0.1:2379

%[2]s`

type sweepOptions struct {
	options
	axes    []Axis
	rounds  int
	latency time.Duration // the largest acceptable p99, or 0
	// fleetProgress shows the progress of the current run of the fleet workload.
	fleetProgress func(line string)
}

// SweepResults is the saved form of a sweep.
type SweepResults struct {
	Format int
	Began  time.Time
	Load   string
	CPUs   int
	Flags  []string `json:",omitempty"`
	// Score is what the sweep compares, if not throughput.
	Score  string `json:",omitempty"`
	Axes   []Axis
	Points []Point
	// Baseline is the unchanged configuration, unless that is one of the points.
	Baseline *Point `json:",omitempty"`
}

// subject is what a sweep measures: temporary members or a running cluster.
type subject interface {
	// unchanged returns a setting's value without the sweep.
	unchanged(name string) string
	// run measures once, with these settings changed and all others unchanged.
	run(ctx context.Context, changes []settings.Change, seed uint64) (Run, error)
	// command returns the command line that makes the changes.
	command(changes []settings.Change) []string
	// close undoes everything, even if ctx is canceled.
	close(ctx context.Context) error
}

// SweepFlags returns the flags of Sweep, for its documentation.
func SweepFlags(h host.Host) *flags.Set {
	f, _ := new(sweepOptions).define(h)
	return f
}

// define returns the flags, and the function of register that validates them.
func (o *sweepOptions) define(h host.Host) (*flags.Set, func(context.Context) error) {
	o.Host = h
	f := flags.New(h.Bench+" sweep", fmt.Sprintf(sweepUsage, h.Bench, workloadHelp()))
	finish := o.register(f, "put")
	f.Func("vary", "a setting and its values, as `NAME=A,B`; may be given twice, and is required with --endpoints "+
		"(default "+defaultAxis+")", o.addAxis)
	f.IntVar(&o.rounds, "rounds", 3, "`number` of runs for each combination of values")
	f.DurationVar(&o.latency, "latency", 0, "choose only among the values with a median `p99` up to this; in the watch "+
		"workload, that of the events")
	return f, finish
}

func (o *sweepOptions) addAxis(text string) error {
	axis, err := parseAxis(text)
	o.axes = append(o.axes, axis)
	return err
}

func parseSweep(ctx context.Context, h host.Host, args []string) (*sweepOptions, error) {
	o := new(sweepOptions)
	f, finish := o.define(h)
	err := f.Read(args, h.Stdout)
	if err == nil {
		err = finish(ctx)
	}
	if err == nil && len(o.axes) == 0 {
		if o.running() {
			return nil, errors.New("a sweep changes the settings of the cluster in --endpoints: name them with --vary, " +
				"or leave out --endpoints to use temporary members")
		}
		err = o.addAxis(defaultAxis)
	}
	switch {
	case err != nil:
		return nil, err
	case len(o.axes) > axesMax:
		return nil, fmt.Errorf("a sweep varies at most %d settings", axesMax)
	case len(o.axes) == 2 && o.axes[0].Flag == o.axes[1].Flag && o.axes[0].Flag != "tune":
		return nil, fmt.Errorf("--vary names %s twice; list all its values in one flag", o.axes[0].Flag)
	case len(grid(o.axes)) > pointsMax:
		return nil, fmt.Errorf("%d combinations of values exceed the limit of %d", len(grid(o.axes)), pointsMax)
	case o.rounds < 1:
		return nil, errors.New("--rounds must be at least 1")
	case o.latency < 0 || o.latency > 0 && o.fleet != nil:
		return nil, errors.New("--latency must be positive, and does not apply to the fleet workload")
	case len(o.workloads) > 1:
		return nil, errors.New("a sweep runs a single workload")
	}
	return o, nil
}

// Sweep measures every combination of the given values, and the unchanged configuration.
func Sweep(ctx context.Context, h host.Host, args []string) error {
	o, err := parseSweep(ctx, h, args)
	if err != nil {
		return flags.Invalid(err)
	}
	if err := saved.CheckWritable(o.against, o.save, o.report); err != nil {
		return err
	}
	before, err := saved.Read[SweepResults](o.against)
	if err != nil {
		return err
	}
	o.warnOfIgnoredEndpoints()
	if o.fleet != nil {
		o.fleet.Progress = func(line string) { o.fleetProgress(line) }
	}
	var s subject = temporary{o}
	w := term.NewWriter(o.Stdout)
	if o.running() {
		if s, err = openLive(ctx, o, w); err != nil {
			return err
		}
	} else if _, err := o.Program(); err != nil {
		return err
	}
	now := &SweepResults{
		Format: saved.Format, Began: time.Now().UTC(), Load: o.describe(), CPUs: goruntime.NumCPU(), Flags: o.extra,
		Axes: o.axes, Points: grid(o.axes), Score: o.score(),
	}
	now.addBaseline(s)
	return o.sweep(ctx, s, now, before, w)
}

// sweep measures the points of now, closes s, and prints the results. before may be nil.
func (o *sweepOptions) sweep(ctx context.Context, s subject, now, before *SweepResults, w *term.Writer) error {
	err := o.runRounds(ctx, s, now)
	closeErr := s.close(ctx)
	if err != nil {
		now.printUnfinished(w, s, o.rounds)
		return errors.Join(err, closeErr, w.Err(), now.failed())
	}
	v := newVerdict(now, s)
	v.p99Max = float64(o.latency.Microseconds())
	w.Linef("%s; medians of %s\n", now.Load, term.Count(o.rounds, "run"))
	w.Table(v.table())
	if before != nil {
		now.printAgainst(w, before)
	}
	for _, line := range now.fleetWarnings() {
		w.Linef("%s", line)
	}
	v.print(w)
	return errors.Join(closeErr, w.Err(), o.page(v, before).Store(o.report), now.failed())
}

// addBaseline adds the unchanged configuration if no point has it.
func (r *SweepResults) addBaseline(s subject) {
	if slices.ContainsFunc(r.Points, func(p Point) bool { return matches(changes(r.Axes, p), s.unchanged) }) {
		return
	}
	r.Baseline = &Point{}
	for i, c := range changes(r.Axes, r.Points[0]) {
		value := s.unchanged(c.Name)
		if r.Axes[i].Flag == "tune" {
			value = c.Name + "=" + value
		}
		r.Baseline.Values = append(r.Baseline.Values, value)
	}
}

// all returns the points and the baseline.
func (r *SweepResults) all() (all []*Point) {
	for i := range r.Points {
		all = append(all, &r.Points[i])
	}
	if r.Baseline != nil {
		all = append(all, r.Baseline)
	}
	return all
}

// runRounds runs every point once per round. The order reverses each round, so that drift affects all points alike.
func (o *sweepOptions) runRounds(ctx context.Context, s subject, r *SweepResults) error {
	progress := term.NewProgress(o.Stderr)
	log := term.NewWriter(o.Stderr) // standard output has only the table, which scripts read
	for round, order := range stats.Rounds(o.rounds, r.all()...) {
		for _, p := range order {
			if p.Error != "" {
				continue
			}
			label := fmt.Sprintf("round %d of %d: %s", round+1, o.rounds, r.name(*p))
			progress.Showf("%s", label)
			if o.fleet != nil {
				o.fleetProgress = func(line string) { progress.Showf("round %d, %s: %s", round+1, r.name(*p), line) }
			}
			var changed []settings.Change
			if p != r.Baseline {
				changed = changes(r.Axes, *p)
			}
			run, err := s.run(ctx, changed, uint64(round))
			progress.Clear()
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case err != nil && o.running(): // do not keep loading a cluster that is in trouble
				return fmt.Errorf("%s: %w", r.name(*p), err)
			case err != nil:
				p.Error = err.Error()
				log.Linef("%s: failed", label)
			default:
				p.Runs = append(p.Runs, run)
				log.Linef("%s: %s", label, r.figures(run))
			}
		}
		if err := saved.Write(o.save, r); err != nil {
			return err
		}
	}
	return nil
}

func (r *SweepResults) name(p Point) string { return strings.Join(pairs(changes(r.Axes, p), ""), " ") }

// pairs formats each change as NAME=VALUE after the given prefix.
func pairs(all []settings.Change, prefix string) (words []string) {
	for _, c := range all {
		words = append(words, prefix+c.Name+"="+c.Value)
	}
	return words
}

// failed reports the points that could not be measured.
func (r *SweepResults) failed() error {
	var failed []error
	for _, p := range r.all() {
		if p.Error != "" {
			failed = append(failed, fmt.Errorf("%s: %s", r.name(*p), p.Error))
		}
	}
	return errors.Join(failed...)
}

func tunable(c settings.Change) bool {
	spec, _ := settings.Lookup(c.Name)
	return spec.Tunable
}

// temporary is the subject that starts new members, with empty data directories, for every run.
type temporary struct{ *sweepOptions }

func (s temporary) unchanged(name string) string { return flagValue(s.extra, name) }

func (s temporary) run(ctx context.Context, changes []settings.Change, seed uint64) (Run, error) {
	flags := slices.Concat(s.extra, pairs(changes, "--"))
	for _, c := range changes {
		if tunable(c) && slices.ContainsFunc(s.extra, func(f string) bool { return strings.Contains(f, "-tune") }) {
			flags = append(flags, "--tune="+c.Name+"="+canonical(c.Name, c.Value)) // --tune overrides the plain flag
		}
	}
	if s.fleet != nil {
		return fleetRun(s.runFleet(ctx, flags, func(*fleet.Trial) {}))
	}
	t, err := s.open(ctx, flags)
	if err != nil {
		return Run{}, err
	}
	run, err := t.run(ctx, s.workloads[0], seed)
	return run, errors.Join(err, t.close(ctx))
}

func (s temporary) command(changes []settings.Change) []string {
	if slices.ContainsFunc(changes, func(c settings.Change) bool { return !tunable(c) }) {
		return append([]string{s.Sluice()}, pairs(changes, "--")...)
	}
	return append([]string{s.Sluice(), "tune"}, pairs(changes, "")...)
}

func (temporary) close(context.Context) error { return nil }
