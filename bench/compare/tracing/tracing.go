// Package tracing measures the CPU time that Sluice needs to trace every request, and checks that the traces are whole.
package tracing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/launch/collector"
	"sluice/bench/load/puts"
	"sluice/bench/process"
	"sluice/bench/report/term"
	"sluice/bench/stats"
	"sluice/internal/sleep"
)

const about = `Compares Sluice with every request traced to Sluice and etcd 3.7.4 without tracing. Each has three ` +
	`members, and gets requests of 1 KB through all of them. CPU time is that of the members, until a second after ` +
	`the load.`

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

// Run is the command compare tracing.
func Run(ctx context.Context, h host.Host, args []string) error {
	c, f := compare.New(h, "tracing", about)
	only := f.String("only", "200,1500,puts,reads,slow", "the `loads` to run")
	duration := f.Duration("duration", 4*time.Second, "length of a run")
	if err := c.Parse(f, args); err != nil {
		return err
	}
	if *duration < time.Second {
		return flags.Invalid(errors.New("--duration must be at least 1s"))
	}
	loads, err := flags.Select(tracingLoads, *only, "load")
	if err != nil {
		return flags.Invalid(err)
	}
	servers, err := c.Servers()
	if err != nil {
		return err
	}
	sink, err := collector.Counting()
	if err != nil {
		return err
	}
	defer sink.Stop()
	traced := launch.Server{Name: "traced", Program: servers[0].Program, Flags: sink.TraceAll(c.SluiceFlags)}
	servers = slices.Insert(servers, 0, traced)
	c.Begin("tracing")
	runs := map[[2]string][]tracingRun{} // by load and server
	for _, order := range stats.Rounds(c.Pairs, servers...) {
		for _, server := range order {
			results, err := runLoads(ctx, c, server, sink, loads, *duration)
			c.Progress.Clear()
			if err != nil {
				return fmt.Errorf("%s: %w", server.Name, err)
			}
			var record compare.Run
			for i, r := range results {
				key := [2]string{loads[i].Name, server.Name}
				runs[key] = append(runs[key], r)
				record.Figures = append(record.Figures,
					compare.Figure{Name: loads[i].About + ": CPU per request, µs", Value: r.cpuMicros},
					compare.Figure{Name: loads[i].About + ": share of whole traces", Value: r.whole})
			}
			if err := c.Add(server, record); err != nil {
				return err
			}
		}
	}
	c.Out.Linef("Every request traced; medians of %s, and the lowest share of whole traces\n", term.Count(c.Pairs, "run"))
	c.Out.Table(tracingTable(loads, servers[1:], runs))
	c.Out.Linef("No call failed.") // one would have ended the run
	return c.Out.Err()
}

func runLoads(
	ctx context.Context, c *compare.Comparison, server launch.Server, sink *collector.Collector,
	loads []flags.Scenario[tracingLoad], d time.Duration,
) (results []tracingRun, err error) {
	cluster, err := launch.Start(ctx, c.Config(server, tracingMembers, launch.LargeQuota), nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	if _, err := (tracingLoad{}).measure(ctx, cluster, sink, time.Second); err != nil { // creates the keys
		return nil, err
	}
	for _, load := range loads {
		c.Progress.Showf("%s, %s", server.Name, load.About)
		r, err := load.Load.measure(ctx, cluster, sink, d)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", load.About, err)
		}
		results = append(results, r)
	}
	return results, nil
}

func (l tracingLoad) measure(
	ctx context.Context, cluster *launch.Cluster, sink *collector.Collector, d time.Duration,
) (tracingRun, error) {
	load := puts.Load{Connections: tracingMembers, InFlight: 22, ValueBytes: 1000, Duration: d, Reads: l.reads}
	if l.perSecond > 0 {
		load.Interval = time.Second / time.Duration(l.perSecond)
	}
	sink.Reset(l.exportDelay)
	before, errBefore := cpuTime(cluster.Members)
	result, err := load.Run(ctx, cluster.URLs)
	err = errors.Join(errBefore, err, sleep.OrError(ctx, time.Second), sink.Drain(ctx))
	after, errAfter := cpuTime(cluster.Members)
	if result.Failed > 0 {
		err = errors.Join(err, fmt.Errorf("%d requests failed", result.Failed))
	}
	whole, spans, bytes := sink.Totals(tracingMembers)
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

func tracingTable(
	loads []flags.Scenario[tracingLoad], others []launch.Server, runs map[[2]string][]tracingRun,
) term.Table {
	t := term.Table{Keys: 1, Head: []string{"load", "per second", "whole", "spans", "bytes", "CPU, µs"}}
	for _, other := range others {
		t.Head = append(t.Head, "/ "+other.Name)
	}
	cpu := func(r tracingRun) float64 { return r.cpuMicros }
	for _, load := range loads {
		traced := runs[[2]string{load.Name, "traced"}]
		median := func(of func(tracingRun) float64) string {
			return compare.Number(stats.Median(stats.Column(traced, of)))
		}
		whole := slices.Min(stats.Column(traced, func(r tracingRun) float64 { return r.whole }))
		row := []string{
			load.About, median(func(r tracingRun) float64 { return r.perSecond }), fmt.Sprintf("%.2f %%", 100*whole),
			median(func(r tracingRun) float64 { return r.spans }), median(func(r tracingRun) float64 { return r.bytes }),
			median(cpu),
		}
		for _, other := range others {
			untraced := runs[[2]string{load.Name, other.Name}]
			row = append(row, term.Ratio(stats.PairedRatio(stats.Column(traced, cpu), stats.Column(untraced, cpu))))
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}
