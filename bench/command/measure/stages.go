package measure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	goruntime "runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/load/builtin"
	"sluice/bench/process"
	"sluice/bench/report/chart"
	"sluice/bench/report/saved"
	"sluice/bench/report/term"
	"sluice/internal/help"
)

const stagesUsage = `Usage: %[1]s [command] [flags]

Loads Sluice and shows throughput, latency, the time spent in each stage, and tuning advice. By default it starts a ` +
	`temporary member. With --endpoints it loads a running Sluice or etcd cluster, writes only under a unique ` +
	`prefix, and removes that prefix afterwards. The TLS and authentication flags then also read etcdctl's ` +
	`ETCDCTL_* variables.

%[2]s
  all           put, get, kubernetes and watch; the default with --endpoints`

var commands = []help.Entry{
	{Name: "stages", Summary: "the default: measure each stage"},
	{Name: "sweep", Summary: "measure several values of one or two settings"},
	{Name: "record", Summary: "record the traffic of a running cluster, for --replay"},
	{Name: "local", Summary: "run a cluster on this machine"},
}

const (
	rateMin, rateMax = 0.1, 1e7
	// pacedSeconds is the default length of a run at a fixed rate.
	pacedSeconds = 30
)

type stageOptions struct {
	options
	tables bool // print every member's tables instead of one screen
}

// StageResults is the saved form of the stages command's results.
type StageResults struct {
	Format int
	Began  time.Time
	Load   string
	CPUs   int
	Flags  []string `json:",omitempty"`
	Run    Run      // of the first workload
	More   []Run    `json:",omitempty"` // of the other workloads

	// These say what a comparison must mention if it differs. Older files lack them.
	Endpoints []string          `json:",omitempty"`
	Length    string            `json:",omitempty"` // of a run
	Settings  map[string]string `json:",omitempty"`
	Recorded  time.Time         `json:",omitzero"` // when the replayed recording began

	Names map[string]string `json:"-"` // of the members, by hexadecimal ID
}

func (r *StageResults) runs() []Run { return append([]Run{r.Run}, r.More...) }

// StagesFlags returns the flags of Stages, for its documentation.
func StagesFlags(h host.Host) *flags.Set {
	f, _, _ := new(stageOptions).define(h)
	return f
}

// define returns the flags, and the functions of register and registerSpeed that validate them.
func (o *stageOptions) define(h host.Host) (*flags.Set, func(context.Context) error, func() error) {
	o.Host = h
	f := flags.New(h.Bench, fmt.Sprintf(stagesUsage, h.Bench, workloadHelp()))
	f.Commands = slices.Concat(commands, h.Listed(""))
	finish := o.register(f, "all")
	f.StringVar(&o.profile, "cpuprofile", "", "write the first member's CPU profile to this `file`")
	f.Float64Var(&o.spec.Rate, "rate", 0, "send this `number` of operations per second, by default for 30 seconds. "+
		"Latency then counts from when an operation was due")
	f.DurationVar(&o.spec.Duration, "duration", 0, "run each workload for this `duration` instead of --ops, and print "+
		"a line each second")
	finishSpeed := o.registerSpeed(f)
	f.BoolVar(&o.tables, "details", false, "print every member's stages, mailboxes and gates")
	return f, finish, finishSpeed
}

func parseStages(ctx context.Context, h host.Host, args []string) (*stageOptions, error) {
	o := new(stageOptions)
	f, finish, finishSpeed := o.define(h)
	if err := f.Read(args, h.Stdout); err != nil {
		return nil, err
	}
	if rate := o.spec.Rate; rate != 0 && !(rate >= rateMin && rate <= rateMax) {
		return nil, fmt.Errorf("--rate must be between %g and %.0f, or 0 for no limit", rateMin, rateMax)
	}
	if o.spec.Rate > 0 && !f.Given("ops") {
		o.spec.Ops = int(o.spec.Rate * pacedSeconds)
	}
	if err := o.checkDuration(f); err != nil {
		return nil, err
	}
	if err := finish(ctx); err != nil {
		return nil, err
	}
	if err := finishSpeed(); err != nil || o.profile == "" {
		return o, err
	}
	o.extra = append(o.extra, "--enable-pprof")
	return o, nil
}

// Stages runs each workload once and prints where the requests spent their time.
func Stages(ctx context.Context, h host.Host, args []string) (err error) {
	o, err := parseStages(ctx, h, args)
	if err != nil {
		return flags.Invalid(err)
	}
	if err := saved.CheckWritable(o.against, o.save, o.report, o.profile); err != nil {
		return err
	}
	if o.fleet != nil {
		return o.fleetCommand(ctx)
	}
	before, err := saved.Read[StageResults](o.against)
	if err == nil {
		err = o.checkComparable(before)
	}
	if err != nil {
		return err
	}
	o.warnOfIgnoredEndpoints()
	t, err := o.open(ctx, o.extra)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.close(ctx)) }()
	now := &StageResults{
		Format: saved.Format, Began: time.Now().UTC(), Load: o.describe(), CPUs: goruntime.NumCPU(), Flags: o.extra,
		Endpoints: o.remote.Endpoints, Length: o.length(), Settings: t.settings(ctx),
	}
	w := term.NewWriter(o.Stdout)
	w.Linef("%s", now.Load)
	if r := o.replay.recording; r != nil {
		now.Recorded = r.Began
		w.Linef("%s", strings.Join(r.Describe(), "\n"))
	}
	if o.running() {
		w.Linef("Writing under %s, which is removed afterwards.\n"+
			"Server costs cover only the members in --endpoints.", t.session.Prefix)
	}
	runs, err := o.runAll(ctx, t)
	if err != nil {
		if ctx.Err() != nil && len(runs) > 0 {
			w.Linef("\nTotals until the interrupt:")
			w.Table(runTable(runs))
		}
		return err
	}
	now.Run, now.More = runs[0], runs[1:]
	now.Names = t.memberNames(ctx)
	if o.tables {
		now.printDetails(w, t, before)
	} else {
		w.Linef("%s", strings.TrimSuffix(now.screen(t, before), "\n"))
	}
	if r := o.replay.recording; r != nil {
		now.printReplay(w, r, before)
	}
	return errors.Join(w.Err(), now.page(t, before).Store(o.report), saved.Write(o.save, now))
}

func (o *stageOptions) runAll(ctx context.Context, t *target) (runs []Run, err error) {
	if o.profile != "" {
		var p process.Profiler
		end := p.Begin(ctx, t.daemons[0])
		defer func() {
			if err = cmp.Or(err, end()); err == nil {
				err = p.WriteFile(o.profile)
			}
		}()
	}
	progress := term.NewProgress(o.Stderr)
	defer progress.Clear()
	if o.replay.search {
		run, err := t.searchSpeed(ctx, o.workloads[0])
		return slices.DeleteFunc([]Run{run}, func(r Run) bool { return r.Rate == 0 }), err
	}
	for _, w := range o.workloads {
		t.eachSecond = func(s builtin.Second) { term.NewWriter(o.Stderr).Linef("%s", secondLine(w.Name, s)) }
		if o.spec.Duration == 0 {
			progress.Showf("%s: %d operations", w.Name, o.spec.Ops)
			t.eachSecond = func(s builtin.Second) { progress.Showf("%s", secondLine(w.Name, s)) }
		}
		run, err := t.run(ctx, w, 1)
		if err == nil || run.Rate > 0 {
			runs = append(runs, run)
		}
		if err != nil {
			return runs, err
		}
	}
	return runs, nil
}

// printRuns prints the table of the runs, and says what is missing from it.
func (r *StageResults) printRuns(w *term.Writer, table term.Table, unmetered error) {
	w.Linef("")
	w.Table(table)
	for _, run := range r.runs() {
		for _, warning := range run.warnings() {
			w.Linef("%s", warning)
		}
	}
	switch {
	case unmetered != nil:
		w.Linef("\nServer costs and stages are missing, because the metrics could not be read: %v", unmetered)
	case len(r.Run.Members) == 0:
		w.Linef("\nThe servers are not Sluice, so there is no breakdown and nothing to tune.")
	case len(r.More) > 0:
		w.Linef("\nStages during the %s workload. To see those of another, choose it with --workload.", r.Run.Workload)
	}
}

func (r *StageResults) printDetails(w *term.Writer, t *target, before *StageResults) {
	r.printRuns(w, runTable(r.runs()), t.unmetered)
	for _, f := range r.Run.Members {
		w.Linef("\n%s, %s: fsync %s us", f.Member, f.role(), number0(f.Fsync))
		for _, table := range flowTables(f) {
			w.Linef("")
			w.Table(table)
		}
		if len(f.Gates) == 0 {
			w.Linef("\nNothing waited at a gate.")
		}
	}
	if before != nil {
		r.printAgainst(w, before)
	}
	t.printAdvice(w, r.runs())
}

// counterpart returns the run of a workload.
func (r *StageResults) counterpart(workload string) (run Run, found bool) {
	runs := r.runs()
	runs[0].Workload, _, _ = strings.Cut(r.Load, ",") // older files name it only there
	i := slices.IndexFunc(runs, func(run Run) bool { return run.Workload == workload })
	return runs[max(i, 0)], i >= 0
}

func (r *StageResults) printAgainst(w *term.Writer, before *StageResults) {
	if r.printAgainstHeading(w, before); r.searched() {
		return
	}
	for _, is := range r.runs() {
		if was, ok := before.counterpart(is.Workload); ok {
			w.Linef("")
			w.Table(runsAgainst(was, is))
		} else {
			w.Linef("\nThe earlier results have no %s workload.", is.Workload)
		}
	}
}

func runsAgainst(was, is Run) term.Table {
	t := term.Table{Head: []string{is.Workload, "before", "now", "change"}, Keys: 1}
	row := func(name string, a, b float64) {
		if a > 0 && (b > 0 || !is.Restarted) {
			t.Rows = append(t.Rows, []string{name, chart.Number(a), chart.Number(b), term.Change(a, b)})
		}
	}
	row("ops/s", was.Rate, is.Rate)
	if was.Failed+is.Failed > 0 {
		t.Rows = append(t.Rows, []string{"failed", strconv.Itoa(was.Failed), strconv.Itoa(is.Failed), ""})
	}
	row("p50 us", was.P50, is.P50)
	row("p99 us", was.P99, is.P99)
	row("server CPU us/op", was.CPU, is.CPU)
	row("allocs/op", was.Allocs, is.Allocs)
	a, b := was.leader(), is.leader()
	for _, s := range b.Stages {
		row(s.Name+" service us/batch", a.service(s.Name), s.Service)
	}
	for _, m := range b.Mailboxes {
		row(m.Name+" wait us", a.wait(m.Name), m.Wait)
	}
	return t
}
