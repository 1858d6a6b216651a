// Package latency measures the latency of puts at fixed rates, or the delay of their events. The command's --help has
// the method.
package latency

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/command/host"
	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/launch/collector"
	"sluice/bench/load/puts"
	"sluice/bench/process"
	"sluice/bench/stats"
	"sluice/internal/sleep"
)

const about = `Sends puts of 256 bytes at fixed rates through all members, to etcd 3.7.4, Sluice, and Sluice with ` +
	`every request traced. Latency counts from when a put was due. A server's line ends at the first rate that it ` +
	`cannot keep up with, or at which it drops traces. With --watchers, all watch the leader, and the last on each of ` +
	`ten connections is timed.

All clusters keep running. They take turns for --duration until each has had --requests puts and at least --pairs ` +
	`turns. "stolen" is the CPU time that a hypervisor took, which lengthens all tails. To reduce it, use fewer ` +
	`cores.`

const (
	latencyConnections, latencyInFlight, latencyValueBytes = 6, 256, 256
	// A server has kept up with a rate if its run took at most overrunMax times as long as planned.
	overrunMax = 1.05
	// A server that traces must also deliver this share of its puts as whole traces.
	wholeMin = 0.999
	// latencyPause follows every load on every server. Traces have to arrive within it.
	latencyPause = time.Second
	roundsMin    = 3
)

// latencyLoad is the load of one comparison.
type latencyLoad struct {
	members, watchers int
	rates             []int         // ascending, in puts a second
	duration          time.Duration // of a slice
	requests          int           // for each server and rate
}

// Run is the command compare latency.
func Run(ctx context.Context, h host.Host, args []string) (err error) {
	var l latencyLoad
	c, f := compare.New(h, "latency", about)
	f.IntVar(&l.members, "members", 3, "`number` of members")
	f.IntVar(&l.watchers, "watchers", 0, "measure the delay of events to this `number` of watchers of every put instead")
	f.DurationVar(&l.duration, "duration", 5*time.Second, "length of a turn")
	f.IntVar(&l.requests, "requests", 10_000, "least `number` of puts for each server and rate")
	rates := f.String("rates", "100,500,1000,2000,4000,8000,16000", "ascending `list` of puts a second")
	report := f.String("report", "", "draw the chart in this `file`: SVG if it ends in .svg, and otherwise HTML")
	if err := c.Parse(f, args); err != nil {
		return err
	}
	if err := l.complete(*rates); err != nil {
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
	urls := map[string][]string{}
	for _, server := range servers {
		cluster, startErr := startWarm(ctx, c.Config(server, l.members, launch.LargeQuota))
		if startErr != nil {
			return fmt.Errorf("%s: %w", server.Name, startErr)
		}
		defer func() { err = errors.Join(err, cluster.Stop()) }()
		urls[server.Name] = cluster.URLs
	}
	measured, err := l.alternate(slices.Sorted(maps.Keys(urls)), c.Pairs, func(server string, rate int) (slice, error) {
		c.Progress.Showf("%s, %d puts a second", server, rate)
		traces := 0
		if server == "traced" {
			traces = latencyConnections * l.putsPerConnection(rate)
		}
		return l.window(ctx, sink, traces, func() (slice, error) { return l.measure(ctx, urls[server], rate) })
	})
	c.Progress.Clear()
	return errors.Join(err, l.report(c, servers, measured), measured.chart(l).Store(*report))
}

func (l latencyLoad) report(c *compare.Comparison, servers []launch.Server, measured curves) (err error) {
	c.Begin(l.String())
	var failed []string
	for _, s := range servers {
		err = cmp.Or(err, c.Add(s, compare.Run{Figures: l.figures(measured[s.Name])}))
		failed = append(failed, fmt.Sprint(s.Name, " ", measured.failed(s.Name)))
	}
	c.Out.Linef("%s; p50 / p99 in ms\n", l)
	c.Out.Table(measured.table(l.rates))
	c.Out.Linef("Failed puts: %s.", strings.Join(failed, ", "))
	c.Out.Linef("\nRatios of the p99; a 95 %% interval needs %d turns (--pairs)\n", stats.IntervalRoundsMin)
	c.Out.Table(measured.tails(l.rates))
	for _, server := range servers {
		for _, rate := range l.rates {
			if s := measured[server.Name][rate]; s.behind() > 0 {
				c.Out.Linef("At %d puts a second, %s fell behind, failed puts or dropped traces in %d of %d turns.",
					rate, server.Name, s.behind(), len(s))
			}
		}
	}
	return errors.Join(err, c.Out.Err())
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

func (l latencyLoad) figures(byRate map[int]series) (figures []compare.Figure) {
	for _, rate := range l.rates {
		if s := byRate[rate]; len(s) > 0 && !s.saturated() {
			name := fmt.Sprintf("%d puts a second: ", rate)
			figures = append(figures, compare.Figure{Name: name + "p50, ms", Value: s.quantile(0.5)},
				compare.Figure{Name: name + "p99, ms", Value: s.quantile(0.99)},
				compare.Figure{Name: name + "stolen, %", Value: s.stolenPercent()})
		}
	}
	return figures
}

// startWarm starts a cluster and sends it some puts.
func startWarm(ctx context.Context, cfg launch.Config) (*launch.Cluster, error) {
	cluster, err := launch.Start(ctx, cfg, nil)
	if err != nil {
		return nil, err
	}
	warmUp := puts.Load{Connections: latencyConnections, InFlight: 1, ValueBytes: latencyValueBytes, Ops: 300}
	_, err = warmUp.Run(ctx, cluster.URLs)
	if err = errors.Join(err, sleep.OrError(ctx, latencyPause)); err != nil {
		return nil, errors.Join(err, cluster.Stop())
	}
	return cluster, nil
}

// alternate gives the servers slices of each rate in turn. A saturated server gets no more. After an error, it returns
// the complete rounds.
func (l latencyLoad) alternate(
	servers []string, pairs int, measure func(server string, rate int) (slice, error),
) (curves, error) {
	all := curves{}
	for _, server := range servers {
		all[server] = map[int]series{}
	}
	for _, rate := range l.rates {
		perSlice := latencyConnections * l.putsPerConnection(rate)
		for range max(pairs, roundsMin, (l.requests+perSlice-1)/perSlice) {
			rand.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
			var round []slice
			for _, server := range servers {
				s, err := measure(server, rate)
				if err != nil {
					return all, fmt.Errorf("%s, %d puts a second: %w", server, rate, err)
				}
				round = append(round, s)
			}
			for i, server := range servers {
				all[server][rate] = append(all[server][rate], round[i])
			}
			servers = slices.DeleteFunc(servers, func(server string) bool { return all[server][rate].saturated() })
		}
	}
	return all, nil
}

func (l latencyLoad) measure(ctx context.Context, urls []string, rate int) (slice, error) {
	load := puts.Load{
		Connections: latencyConnections, InFlight: latencyInFlight, ValueBytes: latencyValueBytes,
		Interval: time.Second / time.Duration(rate), Ops: l.putsPerConnection(rate),
	}
	before := process.ReadTicks()
	writes, latency, err := load.RunWatched(ctx, urls, l.watchers)
	if err != nil {
		return slice{}, err
	}
	if l.watchers == 0 {
		latency = &writes.Latency
	}
	behind := writes.Failed > 0 || time.Since(writes.Began).Seconds() > overrunMax*l.duration.Seconds()
	return slice{latency, writes.Failed, behind, process.ReadTicks().StolenPercentSince(before)}, nil
}

func (l latencyLoad) putsPerConnection(rate int) int {
	return int(l.duration.Seconds()*float64(rate)) / latencyConnections
}

// traceCounter is the part of a collector that window uses.
type traceCounter interface {
	Reset(delay time.Duration)
	Totals(members uint8) (whole, spans, bytes float64)
	Drain(ctx context.Context) error
}

// window makes one run and the pause after it, which is the same for all servers. Members that deliver fewer than the
// expected traces count as saturated, because that saves them the work that is being measured.
func (l latencyLoad) window(
	ctx context.Context, sink traceCounter, traces int, run func() (slice, error),
) (slice, error) {
	sink.Reset(0)
	p, err := run()
	err = errors.Join(err, sleep.OrError(ctx, latencyPause))
	if whole, _, _ := sink.Totals(uint8(l.members)); whole < wholeMin*float64(traces) {
		p.saturated = true
		err = errors.Join(err, sink.Drain(ctx)) // late traces must not count for the next slice
	}
	return p, err
}
