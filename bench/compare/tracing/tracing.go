package tracing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/launch"
	"sluice/bench/load/fleet"
	"sluice/bench/load/puts"
	"sluice/bench/process"
	"sluice/bench/report/saved"
	"sluice/bench/report/term"
	"sluice/bench/stats"
	"sluice/internal/sleep"
)

const tracingUsage = `Usage: %s compare tracing [flags]

Compares Sluice with every request traced to Sluice and etcd 3.7.4 without tracing. Each has three members, and gets
requests of 1 KB through all of them. CPU time is that of the members, until a second after the load.`

const tracingMembers = 3

// tracingLoad is one row of the comparison.
type tracingLoad struct {
	perSecond   int // 0 means 66 requests in flight
	reads       bool
	exportDelay time.Duration
}

var tracingLoads = []flags.Scenario[tracingLoad]{
	{Name: "200", About: "200 puts a second", Load: tracingLoad{perSecond: 200}},
	{Name: "1500", About: "1,500 puts a second", Load: tracingLoad{perSecond: 1500}},
	{Name: "puts", About: "puts at saturation"},
	{Name: "reads", About: "linearizable reads at saturation", Load: tracingLoad{reads: true}},
	{Name: "slow", About: "200 puts a second, exports of 800 ms", Load: tracingLoad{200, false, 800 * time.Millisecond}},
}

// tracingRun is one load on one server. All but perSecond are per request.
type tracingRun struct{ perSecond, cpuMicros, whole, spans, bytes float64 }

func (c *comparison) tracing(ctx context.Context, args []string) error {
	f := flags.New(c.Bench+" compare tracing", fmt.Sprintf(tracingUsage, c.Bench))
	only := f.String("only", "200,1500,puts,reads,slow", "the `loads` to run")
	duration := f.Duration("duration", 4*time.Second, "length of a run")
	if err := c.parse(f, args); err != nil {
		return err
	}
	if *duration < time.Second {
		return errors.New("--duration must be at least 1s")
	}
	loads, err := flags.Select(tracingLoads, *only, "load")
	if err != nil {
		return err
	}
	servers, sink, err := c.serversWithTracing()
	if err != nil {
		return err
	}
	defer sink.server.Stop()
	c.results = newResults("tracing")
	runs := map[[2]string][]tracingRun{} // by load and server
	for _, order := range stats.Rounds(c.pairs, servers...) {
		for _, server := range order {
			results, err := c.runTracing(ctx, server, sink, loads, *duration)
			c.progress.Clear()
			if err != nil {
				return fmt.Errorf("%s: %w", server.Name, err)
			}
			record := run{Server: server.Name, Flags: server.Flags}
			for i, r := range results {
				key := [2]string{loads[i].Name, server.Name}
				runs[key] = append(runs[key], r)
				record.Figures = append(record.Figures,
					fleet.Figure{Name: loads[i].About + ": CPU per request, µs", Value: r.cpuMicros},
					fleet.Figure{Name: loads[i].About + ": share of whole traces", Value: r.whole})
			}
			c.results.Runs = append(c.results.Runs, record)
			if err := saved.Write(c.save, &c.results); err != nil {
				return err
			}
		}
	}
	c.out.Linef("Every request traced; medians of %s, and the lowest share of whole traces\n", term.Count(c.pairs, "run"))
	c.out.Table(tracingTable(loads, runs))
	return c.out.Err()
}

// serversWithTracing adds a Sluice that traces every request to the servers. The caller must stop its collector.
func (c *comparison) serversWithTracing() ([]launch.Server, *collector, error) {
	servers, err := c.servers()
	if err != nil {
		return nil, nil, err
	}
	sink, err := startCollector()
	if err != nil {
		return nil, nil, err
	}
	traced := servers[0]
	traced.Name, traced.Flags = "traced", slices.Concat(sink.flags(), traced.Flags)
	return slices.Insert(servers, 0, traced), sink, nil
}

func (c *comparison) runTracing(
	ctx context.Context, server launch.Server, sink *collector, loads []flags.Scenario[tracingLoad], d time.Duration,
) (results []tracingRun, err error) {
	cluster, err := launch.Start(ctx, launch.Config{
		Program: server.Program, Count: tracingMembers, Parent: c.dir,
		Flags: append([]string{launch.LargeQuota}, server.Flags...),
	}, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	if _, err := (tracingLoad{}).measure(ctx, cluster, sink, time.Second); err != nil { // creates the keys
		return nil, err
	}
	for _, load := range loads {
		c.progress.Showf("%s, %s", server.Name, load.About)
		r, err := load.Load.measure(ctx, cluster, sink, d)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", load.About, err)
		}
		results = append(results, r)
	}
	return results, nil
}

func (l tracingLoad) measure(
	ctx context.Context, cluster *launch.Running, sink *collector, d time.Duration,
) (tracingRun, error) {
	load := puts.Load{Connections: tracingMembers, InFlight: 22, ValueBytes: 1000, Duration: d, Reads: l.reads}
	if l.perSecond > 0 {
		load.Interval = time.Second / time.Duration(l.perSecond)
	}
	sink.reset(l.exportDelay)
	before, errBefore := cpuTime(cluster.Members)
	result, err := load.Run(ctx, cluster.URLs)
	err = errors.Join(errBefore, err, sleep.OrError(ctx, time.Second), sink.drain(ctx))
	after, errAfter := cpuTime(cluster.Members)
	if result.Failed > 0 {
		err = errors.Join(err, fmt.Errorf("%d requests failed", result.Failed))
	}
	whole, spans, bytes := sink.totals(tracingMembers)
	n, micros := float64(result.Succeeded), float64((after - before).Microseconds())
	return tracingRun{result.Rate(), micros / n, whole / n, spans / n, bytes / n}, errors.Join(err, errAfter)
}

func cpuTime(daemons []*process.Daemon) (sum time.Duration, _ error) {
	for _, d := range daemons {
		used, err := process.CPUTime(d.PID())
		if err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}

func tracingTable(loads []flags.Scenario[tracingLoad], runs map[[2]string][]tracingRun) term.Table {
	t := term.Table{Keys: 1, Head: []string{
		"load", "per second", "whole", "spans", "bytes", "CPU, µs", "/ Sluice", "/ etcd",
	}}
	cpu := func(r tracingRun) float64 { return r.cpuMicros }
	for _, load := range loads {
		traced := runs[[2]string{load.Name, "traced"}]
		median := func(of func(tracingRun) float64) string { return number(stats.Median(stats.Column(traced, of))) }
		whole := slices.Min(stats.Column(traced, func(r tracingRun) float64 { return r.whole }))
		row := []string{
			load.About, median(func(r tracingRun) float64 { return r.perSecond }), fmt.Sprintf("%.2f %%", 100*whole),
			median(func(r tracingRun) float64 { return r.spans }), median(func(r tracingRun) float64 { return r.bytes }),
			median(cpu),
		}
		for _, server := range []string{"Sluice", "etcd"} {
			ratio := "-"
			if other := runs[[2]string{load.Name, server}]; other != nil {
				ratio = term.Ratio(stats.Column(traced, cpu), stats.Column(other, cpu))
			}
			row = append(row, ratio)
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// printTraceCounts shows whether a member has saved CPU time by dropping traces.
func (c *comparison) printTraceCounts(ctx context.Context, daemons []*process.Daemon) error {
	for _, d := range daemons {
		metrics, err := d.Scrape(ctx)
		if err != nil {
			return err
		}
		dropped := 0.0
		for series, n := range metrics {
			if strings.HasPrefix(series, "sluice_trace_dropped_total{") {
				dropped += n
			}
		}
		c.out.Linef("Since its last start, %s has exported %.0f traces and dropped %.0f.",
			d.Name, metrics[`sluice_trace_requests_total{outcome="exported"}`], dropped)
	}
	return nil
}
