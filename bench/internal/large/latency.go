package large

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"sluice/bench/internal/flags"
	"sluice/bench/internal/fleet"
	"sluice/bench/internal/members"
	"sluice/bench/internal/paired"
	"sluice/bench/internal/probe"
	"sluice/bench/internal/procfs"
	"sluice/bench/internal/puts"
	"sluice/bench/internal/saved"
	"sluice/bench/internal/scenario"
)

const latencyUsage = `Usage: %s compare latency [flags]

Sends puts of 256 bytes at fixed rates through all members, to etcd 3.7.4, Sluice, and Sluice with every request
traced. Latency counts from when a put was due. A server's line ends at the first rate that it cannot keep up with,
or at which it drops traces. With --watchers, all watch the leader, and the last on each of ten connections is timed.

Runs from which a hypervisor takes 1 %% of the CPU time are discarded. If a rate shows as "disturbed", none was left:
use fewer cores, with taskset.`

const (
	latencyConnections, latencyInFlight, latencyValueBytes = 6, 256, 256
	// A server has kept up with a rate if its run took at most overrunMax times as long as planned.
	overrunMax = 1.05
	// A server that traces must also deliver this share of its puts as whole traces.
	wholeMin = 0.999
	// latencyPause follows every load on every server. Traces have to arrive within it.
	latencyPause = time.Second
	// A run is made up to attemptsMax times while a hypervisor takes stolenPercentMax of the CPU time or more.
	attemptsMax, stolenPercentMax = 3, 1
)

// latencyLoad is the load of one comparison.
type latencyLoad struct {
	members, watchers int
	rates             []int // ascending, in puts a second
	duration          time.Duration
}

// point is one rate on one server. The latencies are in milliseconds, and infinite if the server did not keep up.
type point struct{ p50, p99, stolenPercent float64 }

func (p point) saturated() bool { return math.IsInf(p.p50, 1) }

func (p point) disturbed() bool { return p.stolenPercent >= stolenPercentMax }

func (c *comparison) latency(ctx context.Context, args []string) error {
	var l latencyLoad
	f := flags.New(c.Bench+" compare latency", fmt.Sprintf(latencyUsage, c.Bench))
	f.IntVar(&l.members, "members", 3, "`number` of members")
	f.IntVar(&l.watchers, "watchers", 0, "measure the delay of events to this `number` of watchers of every put instead")
	f.DurationVar(&l.duration, "duration", 5*time.Second, "length of a run")
	rates := f.String("rates", "100,500,1000,2000,4000,8000,16000", "ascending `list` of puts a second")
	report := f.String("report", "", "draw the chart in this `file`: SVG if it ends in .svg, and otherwise HTML")
	if err := c.parse(f, args); err != nil {
		return err
	}
	if err := l.complete(*rates); err != nil {
		return err
	}
	servers, sink, err := c.serversWithTracing()
	if err != nil {
		return err
	}
	defer sink.server.Stop()
	c.results = newResults(l.String())
	measured := curves{}
	for _, order := range paired.Rounds(c.pairs, servers...) {
		for _, server := range order {
			points, err := c.runLatency(ctx, l, server, sink)
			if c.progress.Clear(); err != nil {
				return fmt.Errorf("%s: %w", server.Name, err)
			}
			measured[server.Name] = append(measured[server.Name], points)
			c.results.Runs = append(c.results.Runs, run{Server: server.Name, Flags: server.Flags, Figures: l.figures(points)})
			if err := saved.Write(c.save, &c.results); err != nil {
				return err
			}
		}
	}
	c.out.Linef("%s; median p50 / p99 in ms\n", l)
	c.out.Table(measured.table(l.rates))
	return errors.Join(c.out.Err(), measured.chart(l).Store(*report))
}

// complete reads the value of --rates, and checks the other flags.
func (l *latencyLoad) complete(rates string) error {
	least := latencyConnections
	for text := range strings.SplitSeq(rates, ",") {
		rate, err := strconv.Atoi(text)
		if err != nil || rate < least {
			return fmt.Errorf("--rates must be ascending numbers from %d, but has %q", latencyConnections, text)
		}
		l.rates, least = append(l.rates, rate), rate+1
	}
	if l.members < 1 || l.watchers < 0 || l.duration < time.Second {
		return errors.New("--members must be at least 1, --watchers at least 0, and --duration at least 1s")
	}
	return nil
}

func (l latencyLoad) figures(points []point) (figures []fleet.Figure) {
	for i, p := range points {
		if name := fmt.Sprintf("%d puts a second: ", l.rates[i]); !p.saturated() && !p.disturbed() {
			figures = append(figures, fleet.Figure{Name: name + "p50, ms", Value: p.p50},
				fleet.Figure{Name: name + "p99, ms", Value: p.p99},
				fleet.Figure{Name: name + "stolen, %", Value: p.stolenPercent})
		}
	}
	return figures
}

// runLatency returns a point for each rate.
func (c *comparison) runLatency(
	ctx context.Context, l latencyLoad, server probe.Server, sink *collector,
) (points []point, err error) {
	cluster, err := scenario.Start(ctx, members.Config{
		Program: server.Program, Count: l.members, Parent: c.dir,
		Flags: append([]string{scenario.LargeQuota}, server.Flags...),
	}, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	warmUp := puts.Load{Connections: latencyConnections, InFlight: 1, ValueBytes: latencyValueBytes, Ops: 300}
	if _, err := warmUp.Run(ctx, cluster.URLs); err != nil {
		return nil, err
	}
	measure := func(rate int) (point, error) {
		traces := 0
		if server.Name == "traced" {
			traces = latencyConnections * l.putsPerConnection(rate)
		}
		return l.window(ctx, sink, traces, func() (point, error) { return l.measure(ctx, cluster.URLs, rate) })
	}
	if err := probe.Sleep(ctx, latencyPause); err != nil {
		return nil, err
	}
	var p point
	for _, rate := range l.rates {
		c.progress.Showf("%s, %d puts a second", server.Name, rate)
		if !p.saturated() || p.disturbed() {
			if p, err = repeat(func() (point, error) { return measure(rate) }); err != nil {
				return nil, fmt.Errorf("%d puts a second: %w", rate, err)
			}
		}
		points = append(points, p)
	}
	return points, nil
}

// repeat returns the first undisturbed run, or a disturbed one if there is none. One stall at the end of a run looks
// like saturation, so that needs a second run.
func repeat(measure func() (point, error)) (p point, err error) {
	for disturbed, saturated := 0, 0; disturbed < attemptsMax && saturated < 2; {
		switch p, err = measure(); {
		case err != nil:
			return p, err
		case p.disturbed():
			disturbed++
		case p.saturated():
			saturated++
		default:
			return p, nil
		}
	}
	return p, nil
}

func (l latencyLoad) measure(ctx context.Context, urls []string, rate int) (point, error) {
	load := puts.Load{
		Connections: latencyConnections, InFlight: latencyInFlight, ValueBytes: latencyValueBytes,
		Interval: time.Second / time.Duration(rate), Ops: l.putsPerConnection(rate),
	}
	before := procfs.ReadTicks()
	writes, latency, err := load.RunWatched(ctx, urls, l.watchers)
	if err != nil {
		return point{}, err
	}
	if l.watchers == 0 {
		latency = &writes.Latency
	}
	p := point{math.Inf(1), math.Inf(1), procfs.ReadTicks().StolenPercentSince(before)}
	if writes.Failed == 0 && time.Since(writes.Began).Seconds() <= overrunMax*l.duration.Seconds() {
		p.p50, p.p99 = float64(latency.Quantile(0.5))/1e6, float64(latency.Quantile(0.99))/1e6
	}
	return p, nil
}

func (l latencyLoad) putsPerConnection(rate int) int {
	return int(l.duration.Seconds()*float64(rate)) / latencyConnections
}

// window makes one run and the pause after it, which is the same for all servers. Members that deliver fewer than the
// expected traces count as saturated, because that saves them the work that is being measured.
func (l latencyLoad) window(
	ctx context.Context, sink *collector, traces int, run func() (point, error),
) (point, error) {
	sink.reset(0)
	p, err := run()
	err = errors.Join(err, probe.Sleep(ctx, latencyPause))
	if whole, _, _ := sink.totals(uint8(l.members)); whole < wholeMin*float64(traces) {
		p.p50, p.p99 = math.Inf(1), math.Inf(1)
		err = errors.Join(err, sink.drain(ctx)) // late traces must not count for the next attempt
	}
	return p, err
}
