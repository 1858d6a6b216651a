package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/measure"
	"sluice/bench/launch"
	"sluice/bench/launch/volumes"
	"sluice/bench/load/fleet"
	"sluice/bench/process"
	"sluice/bench/report/page"
	"sluice/bench/report/term"
)

// searchPeriod is the default period of a search, whose result is then confirmed with a full one.
const searchPeriod = 30 * time.Second

const fleetUsage = `Usage: %s compare fleet [flags]

Runs the fleet workload, the load of a Kubernetes cluster, on Sluice and on etcd 3.7.4, and prints the ratios.`

func (c *comparison) fleet(ctx context.Context, args []string) (err error) {
	o := fleet.Options{Extended: true, BeforeRestart: process.Evict}
	f := flags.New(c.Bench+" compare fleet", fmt.Sprintf(fleetUsage, c.Bench))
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
	if err := c.parse(f, args); err != nil {
		return err
	}
	if err := validate(); err != nil {
		return err
	}
	if err := checkFleetFlags(f, o, *count, *etcdStart); err != nil {
		return err
	}
	if o.Search && !f.Given("period") {
		o.Period = searchPeriod
	}
	load := o.String() + ", " + term.Count(*count, "member")
	if o.CachedGets {
		load += ", the reads and watches of Kubernetes 1.38"
	}
	if *traced {
		sink, err := startCollector()
		if err != nil {
			return err
		}
		defer sink.server.Stop()
		c.sluiceFlags, load = append(sink.flags(), c.sluiceFlags...), load+", every request to Sluice traced"
	}
	if *profile != "" {
		v, mountErr := volumes.Mount(*profile, c.dir, *count)
		if mountErr != nil {
			return mountErr
		}
		defer func() { err = errors.Join(err, v.Unmount()) }()
		c.volumes, load = v, load+", modelled "+*profile+" volumes"
		if !f.Given("history") {
			o.History = fleet.Period
		}
	}
	report := page.Page{Title: "Sluice and etcd as the store of a Kubernetes cluster"}
	report.Section("What was run", load, "Machine: "+measure.Hardware())
	err = c.each(ctx, load, func(server launch.Server) (run, error) {
		o := o
		if server.Name == "etcd" && *etcdStart > 0 {
			o.Nodes = *etcdStart
		}
		result, err := c.runFleet(ctx, o, *count, server)
		if err != nil {
			return run{}, err
		}
		result.Print(c.out)
		result.Draw(&report, server.Name+": ")
		return run{Figures: append(result.Figures(), result.DiskFigures(o.Phases)...), Fleet: result}, nil
	})
	return errors.Join(err, c.finishFleet(&report, *file))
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

// finishFleet prints each run's verdict, and stores the report unless no run has ended.
func (c *comparison) finishFleet(report *page.Page, file string) error {
	for _, r := range c.results.Runs {
		c.out.Linef("%s: %s", r.Server, r.Fleet.Verdict())
	}
	if len(c.results.Runs) == 0 {
		return nil
	}
	report.Section("Comparison")
	report.Table("Ratios", ratios(c.results.Runs))
	return report.Store(file)
}

func (c *comparison) runFleet(
	ctx context.Context, o fleet.Options, count int, server launch.Server,
) (*fleet.Result, error) {
	r, err := c.start(ctx, o, count, server)
	if err != nil {
		return nil, err
	}
	result, err := r.Run(ctx, func(t *fleet.Trial) {
		c.progress.Clear()
		if o.Search {
			c.out.Linef("%s", t.Verdict())
		}
	})
	if err == nil && slices.Contains(server.Flags, "--enable-distributed-tracing") {
		err = c.printTraceCounts(ctx, r.Members())
	}
	return result, errors.Join(err, r.Close())
}

// start starts the members of one server.
func (c *comparison) start(ctx context.Context, o fleet.Options, count int, s launch.Server) (*fleet.Runner, error) {
	o.Progress = func(line string) { c.progress.Showf("%s, %s", s.Name, line) }
	return fleet.Start(ctx, o, fleet.Launch{
		Program: s.Program, Count: count, Flags: s.Flags, Parent: c.dir,
		MemoryLimit: measure.MemoryLimit(s.Flags), Timeout: requestTimeout,
		Volumes: c.volumes, OwnBackups: s.Name != "etcd",
	})
}
