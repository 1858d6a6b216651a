// Package fleet compares Sluice with etcd under the fleet workload, the load of a Kubernetes cluster.
//
//	go run ./bench compare fleet --nodes max     # the most nodes that pass, confirmed with a full period
//	go run ./bench compare fleet --volume small  # on modelled volumes, with their operations and bytes; needs root
//	go run ./bench compare fleet --traced        # with every request traced
//
// # The phases of the fleet workload
//
//   - fill: transactions create the objects.
//   - steady: the load alone, for one --period (five minutes).
//   - burst: five times the churn, for two fifths of a period.
//   - compaction: the steady phase's history is removed.
//   - cache-check: an API server lists each resource, 10,000 keys a page.
//   - apiserver-restart: an API server streams all resources at once, and then watches again.
//   - member-restart: a started member restarts, without load. A search skips this.
//
// CPU time is estimated for five minutes of load, one compaction and three cache checks. Started members use mutual
// TLS, and fail the trial if they exceed their --memory-limit.
//
// # Modelled volumes
//
// The --volume of compare fleet is standard (3,000 operations and 125 MiB a second), small (1,500 and 25) or starved
// (150 and 125). Reads and the fill are not limited. --history first ages the store with two compactions. --phases can
// add after-compaction, backup, defragmentation and member-return, which needs three members. Without
// --volume, the operations and bytes are those of the whole local device, whose flushes count as operations. On Linux,
// member-restart first evicts the data directory from the page cache.
package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/measure"
	"sluice/bench/compare"
	"sluice/bench/launch/collector"
	"sluice/bench/launch/volumes"
	"sluice/bench/load/fleet"
	"sluice/bench/process"
	"sluice/bench/report/page"
	"sluice/bench/report/term"
)

// searchPeriod is the default period of a search, whose result is then confirmed with a full one.
const searchPeriod = 30 * time.Second

// requestTimeout is the default of sluice bench.
const requestTimeout = 30 * time.Second

// About is the help text of the command.
const About = `Runs the fleet workload, the load of a Kubernetes cluster, on Sluice and on etcd 3.7.4, and prints ` +
	`the ratios.`

// Run is the command compare fleet.
func Run(c *compare.Comparison) {
	o := fleet.Options{Extended: true, BeforeRestart: process.Evict}
	f := c.Flags
	validate := o.Register(f)
	count := f.Int("members", 1, "`number` of members")
	etcdStart := f.Int("etcd-start-nodes", 0, "`number` of nodes in etcd's first trial (default --start-nodes)")
	f.IntVar(&o.StopNodes, "stop-nodes", 0, "end a search once this `number` of nodes passes")
	profile := f.String("volume", "", "give each member a modelled volume of this `profile`: "+volumes.ProfileNames+
		". It needs root")
	f.DurationVar(&o.History, "history", 0, "age the store with two compactions of this much load, and give the "+
		"compaction phase as much (default 5m with --volume)")
	f.BoolVar(&o.CachedGets, "cached-gets", false, "read and watch as Kubernetes 1.38 does: a get reads the "+
		"revision and waits for its watch, which has no previous values")
	traced := f.Bool("traced", false, "let Sluice trace every request, and export to a collector that only counts")
	file := f.String("report", "", "write charts to this `file`, as HTML, or as SVG if it ends in .svg")
	c.Parse()
	c.Check(flags.Invalid(validate()))
	c.Check(flags.Invalid(checkFleetFlags(f, o, *count, *etcdStart)))
	if o.Search && !f.Given("period") {
		o.Period = searchPeriod
	}
	load := o.String() + ", " + term.Count(*count, "member")
	if o.CachedGets {
		load += ", the reads and watches of Kubernetes 1.38"
	}
	if *traced {
		sink, err := collector.Counting()
		c.Check(err)
		context.AfterFunc(c, sink.Stop)
		c.Sluice.Flags, load = sink.TraceAll(c.Sluice.Flags), load+", every request to Sluice traced"
	}
	var mounted fleet.Volumes
	if *profile != "" {
		v, err := volumes.Mount(*profile, c.Dir, *count)
		c.Check(err)
		c.Cleanup(v.Unmount)
		mounted, load = v, load+", modelled "+*profile+" volumes"
		if !f.Given("history") {
			o.History = fleet.Period
		}
	}
	report := page.Page{Title: "Sluice and etcd as the store of a Kubernetes cluster"}
	report.Section("What was run", load, "Machine: "+measure.Hardware())
	c.Out.Linef("%s", load)
	r := c.Measure(compare.Row{Name: load, Script: func(t *compare.Trial) {
		o := o
		if t.Server.Name == compare.Etcd && *etcdStart > 0 {
			o.Nodes = *etcdStart
		}
		c.Out.Linef("\n%s, run %d of %d", t.Server.Name, t.Pair+1, c.Pairs)
		result := runOnce(c, t, o, *count, mounted)
		result.Print(c.Out)
		result.Draw(&report, t.Server.Name+": ")
		t.Run.Fleet = result
		for _, figure := range append(result.Figures(), result.DiskFigures(o.Phases)...) {
			t.Add(figure.Name, figure.Value)
		}
	}})
	finish(c, r, &report, *file)
}

func checkFleetFlags(f *flags.Set, o fleet.Options, count, etcdStart int) error {
	switch {
	case count < 1:
		return errors.New("--members must be at least 1")
	case o.History < 0 || o.History > fleet.Period:
		return fmt.Errorf("--history must be between 0 and %v", fleet.Period)
	case f.Given("etcd-start-nodes") && (!o.Search || etcdStart < 1 || etcdStart > fleet.NodesMax):
		return fmt.Errorf("--etcd-start-nodes requires --nodes max, and a number from 1 to %d", fleet.NodesMax)
	case f.Given("stop-nodes") && (!o.Search || o.StopNodes < 1):
		return errors.New("--stop-nodes requires --nodes max, and a number above 0")
	}
	return nil
}

// finish prints each run's verdict, and stores the report unless no run has ended.
func finish(c *compare.Comparison, r compare.Result, report *page.Page, file string) {
	r.Print(c.Out)
	for _, run := range r.Runs {
		if run.Fleet != nil {
			c.Out.Linef("%s: %s", run.Server, run.Fleet.Verdict())
		}
	}
	if ratios := r.Table(); ratios.Rows != nil {
		report.Section("Comparison")
		report.Table("Ratios", ratios)
		c.Check(report.Store(file))
	}
}

func runOnce(c *compare.Comparison, t *compare.Trial, o fleet.Options, count int, v fleet.Volumes) *fleet.Result {
	server := t.Server
	o.Progress = func(line string) { c.Progress.Showf("%s, %s", server.Name, line) }
	r, err := fleet.Start(t, o, fleet.Launch{
		Program: server.Program, Count: count, Flags: server.Flags, Parent: c.Dir,
		MemoryLimit: measure.MemoryLimit(server.Flags), Timeout: requestTimeout,
		Volumes: v, OwnBackups: server.Name != compare.Etcd,
	})
	t.Check(err)
	t.Cleanup(r.Close)
	result, err := r.Run(t, func(trial *fleet.Trial) {
		c.Progress.Clear()
		if o.Search {
			c.Out.Linef("%s", trial.Verdict())
		}
	})
	t.Check(err)
	if slices.Contains(server.Flags, "--enable-distributed-tracing") {
		printTraceCounts(t, c.Out, r.Members())
	}
	return result
}

// printTraceCounts shows whether a member has saved CPU time by dropping traces.
func printTraceCounts(t *compare.Trial, out *term.Writer, daemons []*process.Daemon) {
	for _, d := range daemons {
		metrics, err := d.Scrape(t)
		t.Check(err)
		dropped := process.SumSamples(metrics, "sluice_trace_dropped_total{")
		out.Linef("Since its last start, %s has exported %.0f traces and dropped %.0f.",
			d.Name, metrics[`sluice_trace_requests_total{outcome="exported"}`], dropped)
	}
}
