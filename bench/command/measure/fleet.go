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
	"sluice/bench/load/fleet"
	"sluice/bench/process"
	"sluice/bench/report/chart"
	"sluice/bench/report/page"
	"sluice/bench/report/saved"
	"sluice/bench/report/term"
	"sluice/runtime/settings"
)

const (
	fleetName    = "fleet"
	fleetSummary = "a Kubernetes cluster of --nodes nodes, judged by Kubernetes' objectives"
	quotaRemedy  = "Reduce --nodes or --period, or compact the cluster"

	namingTimeout = 2 * time.Second
)

// FleetResults is the saved form of the fleet workload's results.
type FleetResults struct {
	Format int
	Began  time.Time
	Load   string
	CPUs   int
	Flags  []string `json:",omitempty"`
	Fleet  *fleet.Result
}

// registerFleet adds the flags of the fleet workload. The returned function checks them against the chosen workloads,
// and sets o.fleet if that is the one.
func (o *options) registerFleet(f *flags.Set) (finish func(workloads string) error) {
	var chosen fleet.Options
	validate := chosen.Register(f)
	f.BoolVar(&chosen.Compact, "compact", false, "fleet: with --endpoints, allow compactions. They remove the "+
		"history of all keys in the cluster")
	return func(workloads string) error {
		if workloads != fleetName {
			if slices.Contains(strings.Split(workloads, ","), fleetName) {
				return errors.New("the fleet workload cannot be combined with others")
			}
			if name := firstGiven(f, append(fleet.FlagNames(), "compact")); name != "" {
				return fmt.Errorf("--%s requires --workload fleet", name)
			}
			return nil
		}
		sizes := []string{"clients", "conns", "ops", "duration", "size", "keys", "watchers", "rate"}
		if name := firstGiven(f, sizes); name != "" {
			return fmt.Errorf("--%s does not apply to the fleet workload, whose load follows from --nodes", name)
		}
		if f.Given("compact") && !o.running() {
			return errors.New("--compact requires --endpoints; members that the benchmark starts are always compacted")
		}
		o.fleet, o.conns = &chosen, fleet.Connections
		return validate()
	}
}

func firstGiven(f *flags.Set, names []string) string {
	if i := slices.IndexFunc(names, f.Given); i >= 0 {
		return names[i]
	}
	return ""
}

// MemoryLimit returns the bytes that --memory-limit gives a member with these flags, or 0.
func MemoryLimit(memberFlags []string) int64 {
	spec, _ := settings.Lookup("memory-limit")
	limit, _ := spec.Type.Parse(flagValue(memberFlags, spec.Name)) // the member reports an invalid value
	return max(0, limit)
}

// runFleet runs the fleet workload on new members with the given flags.
func (o *options) runFleet(ctx context.Context, memberFlags []string, each func(*fleet.Trial)) (*fleet.Result, error) {
	program, err := o.Program()
	if err != nil {
		return nil, err
	}
	r, err := fleet.Start(ctx, *o.fleet, fleet.Launch{
		Program: program, Count: o.members, Flags: memberFlags, MemoryLimit: MemoryLimit(memberFlags),
		Timeout: o.remote.CommandTimeout, RTT: o.rtt, SlowDisk: o.slowDisk,
	})
	if err != nil {
		return nil, err
	}
	result, err := runNamed(ctx, r, r.Members(), each)
	return result, errors.Join(err, r.Close())
}

// runNamed runs the fleet workload, and names the server in its result if the first member's metrics can be read.
func runNamed(
	ctx context.Context, r *fleet.Runner, members []*process.Daemon, each func(*fleet.Trial),
) (*fleet.Result, error) {
	var server string
	if len(members) > 0 {
		scraping, cancel := context.WithTimeout(ctx, namingTimeout)
		defer cancel()
		metrics, err := members[0].Scrape(scraping)
		if err == nil {
			server = process.ServerOf(metrics)
		}
	}
	result, err := r.Run(ctx, each)
	result.Server = server
	return result, err
}

// runFleet runs the fleet workload on a running cluster. Later runs reuse the objects.
func (t *target) runFleet(ctx context.Context, each func(*fleet.Trial)) (*fleet.Result, error) {
	if t.runner == nil {
		t.runner = fleet.Attach(*t.fleet, t.session, t.daemons, func(ctx context.Context, growth float64) error {
			return t.remote.CheckRoom(ctx, t.session.Cluster, growth, quotaRemedy)
		})
	}
	return runNamed(ctx, t.runner, t.daemons, each)
}

// fleetCommand is the stages command for the fleet workload.
func (o *stageOptions) fleetCommand(ctx context.Context) error {
	before, err := saved.Read[FleetResults](o.against)
	if err != nil {
		return err
	}
	if before != nil && (before.Fleet == nil || before.Fleet.Searched != o.fleet.Search) {
		return fmt.Errorf("%s has the results of another kind of run: %s", o.against, before.Load)
	}
	o.warnOfIgnoredEndpoints()
	now := &FleetResults{
		Format: saved.Format, Began: time.Now().UTC(), Load: o.describe(), CPUs: goruntime.NumCPU(), Flags: o.extra,
	}
	w := term.NewWriter(o.Stdout)
	w.Linef("%s", now.Load)
	now.Fleet, err = o.measureFleet(ctx, w)
	if now.Fleet != nil && ctx.Err() != nil {
		now.Fleet.PrintUnfinished(w)
		return err
	}
	if now.Fleet == nil || len(now.Fleet.Trials) == 0 {
		return err
	}
	if err != nil && now.Fleet.Searched {
		now.Fleet.Ceiling = "an error"
	}
	now.Fleet.Print(w)
	if before != nil {
		now.printAgainst(w, before)
	}
	report := &page.Page{Title: "The store of a Kubernetes cluster"}
	o.describeRun(report, now.Began)
	if before != nil {
		report.Section("Against "+before.Began.Format(dateLayout), "Before: "+describeEarlier(before.Load, now.Load),
			describeChange(before.Fleet.Server, now.Fleet.Server), "Single runs, so the noise is not known.")
		earlier := before.Fleet.Figures()
		for i, is := range now.Fleet.Figures() {
			report.Bars(beforeAndNow(is.Name, earlier[i].Value, is.Value, chart.Number))
		}
	}
	now.Fleet.Draw(report, "")
	return errors.Join(err, w.Err(), report.Store(o.report), saved.Write(o.save, now))
}

func (o *stageOptions) measureFleet(ctx context.Context, w *term.Writer) (*fleet.Result, error) {
	progress := term.NewProgress(o.Stderr)
	defer progress.Clear()
	o.fleet.Progress = func(line string) { progress.Showf("%s", line) }
	each := func(t *fleet.Trial) {
		if o.fleet.Search {
			progress.Clear()
			w.Linef("%s", t.Verdict())
		}
	}
	if o.profile != "" {
		o.fleet.Profile = func(first *process.Daemon) func() error {
			var p process.Profiler
			end := p.Begin(ctx, first)
			return func() error {
				if err := end(); err != nil {
					return err
				}
				return p.WriteFile(o.profile)
			}
		}
	}
	if !o.running() {
		return o.runFleet(ctx, o.extra, each)
	}
	t, err := o.open(ctx, nil)
	if err != nil {
		return nil, err
	}
	w.Linef("Writing under %s, which is removed afterwards.\nServer costs cover only the members in --endpoints.",
		t.session.Prefix)
	result, err := t.runFleet(ctx, each)
	progress.Showf("removing the keys")
	return result, errors.Join(err, t.close(ctx))
}

func (r *FleetResults) printAgainst(w *term.Writer, before *FleetResults) {
	printAgainstHeading(w, before.Began, before.Load, r.Load)
	w.Linef("%s\n", describeChange(before.Fleet.Server, r.Fleet.Server))
	t := term.Table{Head: []string{"measure", "before", "now", "change"}, Keys: 1}
	earlier := before.Fleet.Figures()
	for i, is := range r.Fleet.Figures() {
		was := earlier[i].Value
		row := []string{is.Name, chart.Number(was), chart.Number(is.Value), term.Change(was, is.Value)}
		t.Rows = append(t.Rows, row)
	}
	w.Table(t)
}
