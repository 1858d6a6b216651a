package stalls

import (
	"fmt"
	"io"
	"time"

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
	ratio, low, high := stats.TailRatio(latencies[0], latencies[1])
	if len(sides[0]) < stats.IntervalRoundsMin {
		return fmt.Sprintf("%.3f", ratio)
	}
	return fmt.Sprintf("%.3f (%.3f-%.3f)", ratio, low, high)
}

func reportRandom(w io.Writer, other string, sides [2][]turn, noQuorum float64) error {
	out := term.Report{Out: w, Widths: []int{-12, -7, 8, 8, 12, 7, 21}}
	out.Linef("Two volumes stalled together %.2f %% of the time.", 100*noQuorum)
	out.Row("", "", "p50, ms", "p99, ms", "waited", "failed", "p99 ratio (95% CI)")
	for k, name := range kindNames {
		ofKind := func(s sample) bool { return s.kind == kind(k) }
		ours, theirs := count(sides[0], ofKind), count(sides[1], ofKind)
		out.Row(name, "Sluice", ours.millis(0.5), ours.millis(0.99), ours.waitedShare(), fmt.Sprint(ours.failed),
			tailRatio(sides, ofKind))
		out.Row("", other, theirs.millis(0.5), theirs.millis(0.99), theirs.waitedShare(), fmt.Sprint(theirs.failed))
	}
	out.Linef("Turns that ended with a new leader: Sluice %d, %s %d.", newLeaders(sides[0]), other, newLeaders(sides[1]))
	return out.Err
}

func newLeaders(turns []turn) (n int) {
	for _, t := range turns {
		if t.newLeader {
			n++
		}
	}
	return n
}

func singleReport(w io.Writer) *term.Report {
	out := &term.Report{Out: w, Widths: []int{-9, -7, -15, 11, 11, 11, 11, 7, 12, 11}}
	out.Row("", "", "", "puts", "reads", "renewals", "events")
	out.Row("stalled", "server", "through", "waited", "waited", "waited", "waited", "failed", "longest, ms", "new leader")
	return out
}

// covers reports whether a sample was due so early in the stall that waiting for its end would count as having waited.
func (st stall) covers(s sample) bool { return st.at <= s.due && s.due < st.at+st.length-waitedMin }

func reportSingle(out *term.Report, role, server string, st stall, turns []turn) {
	for i, through := range []string{"that member", "other members"} {
		during := func(s sample) bool { return st.covers(s) && (s.role == st.role) == (i == 0) }
		row := []string{role, server, through}
		for k := range kindNames {
			row = append(row, count(turns, func(s sample) bool { return during(s) && s.kind == kind(k) }).waitedShare())
		}
		all := count(turns, during)
		out.Row(append(row, fmt.Sprint(all.failed), all.millis(1), fmt.Sprintf("%d/%d", newLeaders(turns), len(turns)))...)
	}
}
