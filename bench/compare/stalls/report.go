package stalls

import (
	"fmt"
	"time"

	"sluice/bench/compare"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

// waitedMin is the latency from which a call counts as having waited for a stall.
const waitedMin = 100 * time.Millisecond

// tally summarizes some samples.
type tally struct {
	latency        stats.Histogram
	waited, failed int
}

func count(turns []turn, include func(sample) bool) *tally {
	t := &tally{}
	for _, turn := range turns {
		for _, s := range turn.samples {
			if !include(s) {
				continue
			}
			t.latency.Record(s.took.Nanoseconds())
			if s.took >= waitedMin {
				t.waited++
			}
			if s.failed {
				t.failed++
			}
		}
	}
	return t
}

func (t *tally) millis(quantile float64) string {
	return fmt.Sprintf("%.1f", float64(t.latency.Quantile(quantile))/1e6)
}

func (t *tally) waitedShare() string { return fmt.Sprintf("%d/%d", t.waited, t.latency.Count()) }

// tailRatio formats the ratio of the sides' p99 over the included samples of all their turns.
func tailRatio(sides [2][]turn, include func(sample) bool) string {
	var latencies [2][]*stats.Histogram
	for side, turns := range sides {
		for _, t := range turns {
			latencies[side] = append(latencies[side], &count([]turn{t}, include).latency)
		}
	}
	return compare.TailRatio(latencies[0], latencies[1])
}

func reportRandom(out *term.Writer, other string, sides [2][]turn, noQuorum float64) {
	t := term.Table{Keys: 2, Head: []string{"", "", "p50, ms", "p99, ms", "waited", "failed", "p99 ratio (95% CI)"}}
	for k, name := range kindNames {
		ofKind := func(s sample) bool { return s.kind == kind(k) }
		row := func(name, server string, turns []turn, ratio string) []string {
			n := count(turns, ofKind)
			return []string{name, server, n.millis(0.5), n.millis(0.99), n.waitedShare(), fmt.Sprint(n.failed), ratio}
		}
		t.Rows = append(t.Rows, row(name, "Sluice", sides[0], tailRatio(sides, ofKind)), row("", other, sides[1], ""))
	}
	out.Linef("Two volumes stalled together %.2f %% of the time.", 100*noQuorum)
	out.Table(t)
	out.Linef("Turns that ended with a new leader: Sluice %d, %s %d.", newLeaders(sides[0]), other, newLeaders(sides[1]))
}

func newLeaders(turns []turn) (n int) {
	for _, t := range turns {
		if t.newLeader {
			n++
		}
	}
	return n
}

func startSingleTable(out *term.Writer) func(cells ...string) {
	return out.Stream(term.Table{Keys: 3, Head: []string{
		"stalled", "server", "through", "puts waited", "reads waited", "renewals waited", "events waited", "failed",
		"longest, ms", "new leader",
	}}, 8, 7, 7, 9, 9, 9, 9, 6, 8, 6)
}

// covers reports whether a sample was due so early in the stall that waiting for its end would count as having waited.
func (st stall) covers(s sample) bool { return st.at <= s.due && s.due < st.at+st.length-waitedMin }

func reportSingle(printRow func(cells ...string), role, server string, st stall, turns []turn) {
	for i, through := range []string{"itself", "others"} {
		during := func(s sample) bool { return st.covers(s) && (s.role == st.role) == (i == 0) }
		row := []string{role, server, through}
		for k := range kindNames {
			row = append(row, count(turns, func(s sample) bool { return during(s) && s.kind == kind(k) }).waitedShare())
		}
		all := count(turns, during)
		printRow(append(row, fmt.Sprint(all.failed), all.millis(1), fmt.Sprintf("%d/%d", newLeaders(turns), len(turns)))...)
	}
}
