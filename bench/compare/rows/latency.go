package rows

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/bench/report/chart"
	"sluice/bench/report/term"
)

const latencyAbout = `Sends puts of 256 bytes at fixed rates through all members, to etcd 3.7.4, Sluice, and Sluice ` +
	`with every request traced. Latency counts from when a put was due. A server's line ends at the first rate that ` +
	`it cannot keep up with, or at which it drops traces. With --watchers, all watch the leader, and the last on each ` +
	`of ten connections is timed.

All clusters keep running. They take turns for --duration until each has had --requests puts and at least --pairs ` +
	`turns. The ratio of the p99 has an interval from 20 turns on. "stolen" is the CPU time that a hypervisor took, ` +
	`which lengthens all tails. To reduce it, use fewer cores.`

const (
	// openConns is the number of connections of the open loops of small puts.
	openConns = 6
	// A server has kept up with a rate if its turn took at most overrunMax times as long as planned.
	overrunMax = 1.05
	// A server that traces must also deliver this share of its puts as whole traces.
	wholeMin = 0.999
	// latencyPause follows every load on every server. Traces have to arrive within it.
	latencyPause = time.Second
	turnsMin     = 3

	medianMillis, tailMillis = "p50, ms", "p99, ms"
	failedPuts, turnsBehind  = "failed puts", "turns behind"
)

var smallPuts = keyCalls{valueBytes: 256}

// atRate returns an open loop with the calls of the given time.
func (k keyCalls) atRate(perSecond int, length time.Duration) traffic {
	l := k.closed(openConns, 256, 0)
	l.rate, l.calls = float64(perSecond), int(length.Seconds()*float64(perSecond))/openConns*openConns
	return l
}

// traceCounter is the part of a collector that a turn uses.
type traceCounter interface {
	Reset(delay time.Duration)
	Totals(members uint8) (whole, spans, bytes float64)
	Drain(ctx context.Context) error
}

// curve is the load of a latency comparison, apart from its rate.
type curve struct {
	members, watchers int
	duration          time.Duration // of a turn
	requests          int           // for each server and rate
	sink              traceCounter
}

func compareLatency(c *compare.Comparison) {
	var l curve
	c.Flags.IntVar(&l.members, "members", 3, "`number` of members")
	c.Flags.IntVar(&l.watchers, "watchers", 0,
		"measure the delay of events to this `number` of watchers of every put instead")
	c.Flags.DurationVar(&l.duration, "duration", 5*time.Second, "length of a turn")
	c.Flags.IntVar(&l.requests, "requests", 10_000, "least `number` of puts for each server and rate")
	list := c.Flags.String("rates", "100,500,1000,2000,4000,8000,16000", "ascending `list` of puts a second")
	file := c.Flags.String("report", "", "draw the chart in this `file`: SVG if it ends in .svg, and otherwise HTML")
	c.Parse()
	var rates []int
	least, labels := openConns, strings.Split(*list, ",")
	for _, text := range labels {
		rate, _ := strconv.Atoi(text) // 0 after an error
		c.Validate(rate >= least, fmt.Sprintf("--rates must be ascending numbers from %d, but has %q", openConns, text))
		rates, least = append(rates, rate), rate+1
	}
	c.Validate(l.members >= 1 && l.watchers >= 0 && l.duration >= time.Second,
		"--members must be at least 1, --watchers at least 0, and --duration at least 1s")
	sink, servers := withTraced(c)
	l.sink = sink
	cluster := largeCluster(l.members)
	cluster.Kept, cluster.Fill = true, func(t *compare.Trial) {
		warmUp := smallPuts.closed(openConns, 1, 0)
		warmUp.calls = 300 * openConns
		warmUp.send(t)
		t.Sleep(latencyPause)
	}
	var results []compare.Result
	c.Cleanup(func() error { return l.chart(labels, results).Store(*file) }) // also after an interrupt
	for _, rate := range rates {
		row := l.row(rate, c.Pairs)
		row.Cluster, row.Servers = cluster, servers
		r := c.Measure(row)
		servers = keepingUp(r, slices.Clone(servers))
		results = append(results, printRate(c.Out, r))
	}
}

func (l curve) String() string {
	if l.watchers > 0 {
		return fmt.Sprintf("Event delay with %s on %s", term.Count(l.watchers, "watcher"), term.Count(l.members, "member"))
	}
	return "Put latency on " + term.Count(l.members, "member")
}

// row gives the servers turns at one rate, in random order. A saturated server gets no more.
func (l curve) row(rate, pairs int) compare.Row {
	load := smallPuts.atRate(rate, l.duration).tolerating()
	return compare.Row{
		Name: fmt.Sprint(rate, " puts a second"), About: l.String(),
		Pairs: max(pairs, turnsMin, (l.requests+load.calls-1)/load.calls),
		Order: func(sofar compare.Result, usual []launch.Server) []launch.Server {
			rand.Shuffle(len(usual), func(i, j int) { usual[i], usual[j] = usual[j], usual[i] })
			return keepingUp(sofar, usual)
		},
		Script: func(t *compare.Trial) {
			l.sink.Reset(0)
			before := process.ReadTicks()
			writes, latency := load.sendWatched(t, l.watchers)
			late := writes.Failed > 0 || time.Since(writes.began).Seconds() > overrunMax*l.duration.Seconds()
			if l.watchers == 0 {
				latency = &writes.Latency
			}
			t.AddQuantile(medianMillis, latency, 0.5)
			t.AddQuantile(tailMillis, latency, 0.99)
			t.AddCount(failedPuts, writes.Failed)
			t.AddPooled("stolen, %", process.ReadTicks().StolenPercentSince(before), mean)
			t.AddCount(turnsBehind, oneIf(l.dropsTraces(t, load.calls) || late))
		},
	}
}

// dropsTraces makes the pause after a turn, which is the same for all servers. Members that drop traces count as
// behind, because that saves them the work that is being measured.
func (l curve) dropsTraces(t *compare.Trial, puts int) bool {
	t.Sleep(latencyPause)
	whole, _, _ := l.sink.Totals(uint8(l.members))
	if t.Server.Name != traced || whole >= wholeMin*float64(puts) {
		return false
	}
	t.Check(l.sink.Drain(t)) // late traces must not count for the next turn
	return true
}

func mean(values []float64) float64 { return compare.Sum(values) / float64(len(values)) }

func oneIf(happened bool) int {
	if happened {
		return 1
	}
	return 0
}

// saturated reports whether a server fell behind in most turns. One stall at the end of a turn looks the same, so a
// single turn is not enough.
func saturated(r compare.Result, server string) bool {
	return r.Value(server, turnsBehind) > 1 && mean(r.Values(server, turnsBehind)) > 0.5
}

// keepingUp deletes the saturated servers.
func keepingUp(r compare.Result, servers []launch.Server) []launch.Server {
	return slices.DeleteFunc(servers, func(s launch.Server) bool { return saturated(r, s.Name) })
}

// printRate prints the result of a rate, and returns it without the runs of saturated servers.
func printRate(out *term.Writer, all compare.Result) compare.Result {
	r := all
	r.Runs = slices.DeleteFunc(slices.Clone(r.Runs), func(run compare.Run) bool { return saturated(all, run.Server) })
	r.Print(out, compare.Sluice, compare.Etcd, compare.Control)
	if r.Values(traced, turnsBehind) != nil {
		out.Table(r.Table(traced, compare.Sluice))
	}
	for _, s := range r.Servers {
		if saturated(all, s.Name) {
			out.Linef("%s is saturated: it fell behind, failed puts or dropped traces in %g of %d turns. %g puts failed.",
				s.Name, all.Value(s.Name, turnsBehind), len(all.Values(s.Name, turnsBehind)), all.Value(s.Name, failedPuts))
		}
	}
	return r
}

func (l curve) chart(rates []string, results []compare.Result) chart.Report {
	panel := func(title, figure string) chart.Panel {
		lines := chart.LogLines{
			Title: l.String() + ": " + title, Unit: "ms", X: rates[:len(results)],
			XTitle: "Puts a second. A line ends where its server falls behind or drops traces.",
		}
		for _, server := range []string{compare.Sluice, compare.Etcd, traced} {
			series := chart.Series{Name: cmp.Or(map[string]string{traced: "Sluice, every request traced"}[server], server)}
			for _, r := range results {
				series.Y = append(series.Y, r.Value(server, figure))
			}
			if slices.ContainsFunc(series.Y, func(y float64) bool { return y > 0 }) {
				lines.Series = append(lines.Series, series)
			}
		}
		return lines
	}
	return chart.Report{Title: l.String(), Panels: []chart.Panel{panel("median", medianMillis), panel("p99", tailMillis)}}
}
