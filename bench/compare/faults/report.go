package faults

import (
	"fmt"
	"strings"
	"time"

	"sluice/bench/report/term"
)

const legend = `A cell of calls has the failed calls, the longest gap between puts in s, and the put p50/p99 in ms.
Counts are sums over the runs. "Took effect" counts failed puts. "Healing" is the most peer traffic after a fault.
`

func (e experience) String() string {
	if len(e.latencies) == 0 {
		return "-"
	}
	return fmt.Sprintf("%d %.1f %d/%d", e.failed, e.gap.Seconds(),
		e.percentile(50).Milliseconds(), e.percentile(99).Milliseconds())
}

func describeRun(j *job, r Result, err error) string {
	name := fmt.Sprintf("%s, %s, run %d", j.row.Name, j.side, j.repetition+1)
	if err != nil {
		return fmt.Sprintf("%s: ERROR: %v", name, err)
	}
	return fmt.Sprintf("%s: healthy %v, faulty %v, all %v; %.0f puts/s, %d MiB, %.1f MB (healing %.1f), %.1f s of CPU",
		name, r.paths[viaHealthy], r.paths[viaFaulty], r.paths[viaAll], r.putsPerSecond(), r.peakBytes>>20,
		float64(r.peerBytes)/1e6, float64(r.healingBytes)/1e6, r.cpu.Seconds())
}

// report prints the table of all figures, followed by each row's ratios and checks.
func report(out *term.Writer, comparisons []Comparison) {
	t := term.Table{Keys: 2, Head: []string{
		"Row", "Side", "Runs", "Via healthy", "Via faulty", "All endpoints", "Took effect", "Puts/s", "Peak MiB",
		"Peer MB/s", "Healing MB", "CPU ms/s", "Recovery s",
	}}
	var notes []string
	for _, c := range comparisons {
		for _, side := range append([]Side{Sluice}, References()...) {
			if c.has(side) {
				t.Rows = append(t.Rows, append([]string{c.Row.Name, string(side)}, c.results[side].cells()...))
			}
		}
		if c.has(Sluice) {
			notes = append(notes, c.Row.Name+": "+strings.Join(c.notes(), "; "))
		}
	}
	out.Linef("\n%s", legend)
	out.Table(t)
	out.Linef("\n%s", strings.Join(notes, "\n"))
}

func (r Result) cells() []string {
	return []string{
		fmt.Sprint(r.runs), r.paths[viaHealthy].String(), r.paths[viaFaulty].String(), r.paths[viaAll].String(),
		fmt.Sprint(r.failedButApplied), fmt.Sprintf("%.0f", r.putsPerSecond()), fmt.Sprint(r.peakBytes >> 20),
		fmt.Sprintf("%.2f", r.peerBytesPerSecond()/1e6), fmt.Sprintf("%.1f", float64(r.healingBytes)/1e6),
		fmt.Sprintf("%.0f", 1000*r.cores()), fmt.Sprintf("%.1f", (r.elapsed-r.faulty).Seconds()/float64(r.runs)),
	}
}

// appendTimes adds a note that lists the times, unless there is none.
func appendTimes(notes []string, note string, times []time.Duration) []string {
	if len(times) == 0 {
		return notes
	}
	for _, t := range times {
		note += " " + t.Round(10*time.Millisecond).String()
	}
	return append(notes, note)
}

// notes returns the figures that the rules use and the table lacks.
func (c Comparison) notes() []string {
	r := c.results[Sluice]
	notes := []string{fmt.Sprintf("%d puts lost, %d applied twice", r.lost, r.appliedTwice)}
	if c.has(Baseline) {
		notes = append(notes, fmt.Sprintf("peer traffic %.2f and CPU time %.2f of the baseline's",
			c.trafficRatio(), r.cores()/c.results[Baseline].cores()))
	}
	if c.median(Etcd) > 0 {
		notes = append(notes, fmt.Sprintf("p50 %.2f of etcd's", c.median(Sluice).Seconds()/c.median(Etcd).Seconds()))
	}
	if c.has(Untraced) {
		notes = append(notes, fmt.Sprintf("puts %.2f of the untraced", c.throughputRatio()))
	}
	for _, side := range []Side{Sluice, Etcd} {
		notes = appendTimes(notes, string(side)+" stopped in", c.results[side].stops)
		notes = appendTimes(notes, string(side)+" had a new leader after", c.results[side].elections)
	}
	for _, crash := range c.results[Etcd].crashes {
		notes = append(notes, "etcd's "+crash)
	}
	return notes
}
