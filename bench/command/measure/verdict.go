package measure

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"sluice/bench/report/chart"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

// verdict compares the points of a finished sweep with its baseline.
type verdict struct {
	results  *SweepResults
	subject  subject
	measured []*Point // the points without an error, in the order of contrast
	baseline int      // index into measured; negative if the baseline failed
	contrast contrast
	p99Max   float64 // --latency in microseconds, or 0
}

func newVerdict(r *SweepResults, s subject) verdict {
	v := verdict{results: r, subject: s}
	var rates [][]float64
	for _, p := range r.all() {
		if p.Error != "" {
			continue
		}
		v.measured, rates = append(v.measured, p), append(rates, stats.Column(p.Runs, r.measures()[0].of))
	}
	v.baseline = slices.IndexFunc(v.measured, func(p *Point) bool { return matches(changes(r.Axes, *p), s.unchanged) })
	if len(rates) > 0 {
		v.contrast = newContrast(rates)
	}
	return v
}

// mark labels the default, and the configuration that the members have without the sweep.
func (v verdict) mark(p *Point) string {
	switch all := changes(v.results.Axes, *p); {
	case matches(all, defaultValue):
		return "default"
	case matches(all, v.subject.unchanged):
		return "current"
	}
	return ""
}

// table has a row for each point: the median and range of its throughput, and its difference from the baseline.
func (v verdict) table() term.Table {
	return v.medians("change", func(p *Point) string { return v.difference(slices.Index(v.measured, p)) })
}

// medians returns a table of each point's medians, with one more column after the range of its throughput.
func (v verdict) medians(heading string, cell func(*Point) string) (t term.Table) {
	for _, a := range v.results.Axes {
		t.Head = append(t.Head, a.Flag)
	}
	if all := v.results.measures(); v.results.Score != "" {
		t.Head = append(t.Head, "", all[0].unit, "min-max", heading)
		for _, m := range all[1:] {
			t.Head = append(t.Head, m.name+" "+m.unit)
		}
	} else {
		t.Head = append(t.Head, "", "ops/s", "min-max", heading, "p50 ms", "p99 ms", "CPU us/op", "fsyncs/op")
	}
	t.Keys = len(v.results.Axes) + 1
	for _, p := range v.results.all() {
		row := append(slices.Clone(p.Values), v.mark(p))
		if p.Error != "" {
			t.Rows = append(t.Rows, append(row, "failed"))
			continue
		}
		if len(p.Runs) == 0 {
			t.Rows = append(t.Rows, append(row, "not run"))
			continue
		}
		mid, low, high := p.median(v.results.measures()[0].of)
		row = append(row, number0(mid), number0(low)+"-"+number0(high), cell(p))
		for _, m := range v.results.measures()[1:] {
			mid, _, _ := p.median(m.of)
			row = append(row, chart.Number(mid))
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func (v verdict) difference(i int) string {
	if v.baseline < 0 || i == v.baseline {
		return ""
	}
	text := fmt.Sprintf("%+.0f %%", 100*(v.contrast.ratio(i, v.baseline)-1))
	if v.contrast.faster(i, v.baseline) || v.contrast.faster(v.baseline, i) {
		return text
	}
	return "(" + text + ")"
}

// conclusion is what a sweep has shown. One round or one point gives no result.
type conclusion struct {
	notes   []string
	result  string
	command []string
	gain    bool // a value beats the baseline
}

// print ends a sweep's output with the command to run, or with "no difference beyond noise".
func (v verdict) print(w *term.Writer) {
	end := v.conclude()
	w.Linef("\n%s", strings.Join(end.notes, "\n"))
	if end.result != "" {
		w.Linef("Result: %s", end.result)
	}
	if end.command != nil {
		w.Command(end.command...)
	}
}

func (v verdict) conclude() (end conclusion) {
	note := func(format string, args ...any) { end.notes = append(end.notes, fmt.Sprintf(format, args...)) }
	if v.baseline < 0 {
		note("The unchanged configuration failed, so there is nothing to compare with.")
		return end
	}
	c, base := v.contrast, v.measured[v.baseline]
	best, worst := slices.Index(c.means, slices.Max(c.means)), slices.Index(c.means, slices.Min(c.means))
	baseName, score := "the default", cmp.Or(v.results.Score, "throughput")
	if v.mark(base) != "default" {
		baseName = "the current configuration"
	}
	switch {
	case len(v.measured) == 1:
		note("Only %s was measured. Give --vary more values.", baseName)
		return end
	case math.IsInf(c.margin, 1):
		note("One round cannot tell an effect from noise. Use --rounds 3 or more.")
		return end
	case c.margin > math.Log(2):
		note("The runs are too noisy to show a factor of two. Use more --rounds or --ops.")
	default:
		note("Changes in parentheses are within the noise, from %+.0f %% to %+.0f %%. More --rounds narrow it.",
			100*(math.Exp(-c.margin)-1), 100*(math.Exp(c.margin)-1))
	}
	if v.p99Max > 0 {
		end.result, end.command, end.gain = v.withinLatency(baseName, score)
		return end
	}
	if v.results.Score == scoreWrites {
		note("The result considers only the writers. What slows them can shorten the latency of events; see --latency.")
	} else if c.faster(best, v.baseline) && !v.results.ofFleet() {
		note("The fastest value has a p99 of %s, and %s has %s.", span(v.p99(best)), baseName, span(v.p99(v.baseline)))
	}
	switch {
	case c.faster(best, v.baseline):
		end.gain = true
		end.result = fmt.Sprintf("%s gives %.0f %% more %s than %s. To use it, run:",
			v.results.name(*v.measured[best]), 100*(c.ratio(best, v.baseline)-1), score, baseName)
		end.command = v.subject.command(changes(v.results.Axes, *v.measured[best]))
	case c.faster(v.baseline, worst) && strings.Contains(v.results.name(*base), varies):
		end.result = "no value beats the members' current values, so there is nothing to run."
	case c.faster(v.baseline, worst):
		end.result = fmt.Sprintf("no value beats %s, and %s costs %.0f %% of the %s. To set %s, run:", baseName,
			v.results.name(*v.measured[worst]), 100*(1-c.ratio(worst, v.baseline)), score, baseName)
		end.command = v.subject.command(changes(v.results.Axes, *base))
	default:
		end.result = "no difference beyond noise"
	}
	return end
}

// p99 returns a measured point's median p99 in microseconds. In the watch workload, it is that of the events.
func (v verdict) p99(i int) float64 {
	mid, _, _ := v.measured[i].median(func(r Run) float64 { return r.P99 })
	return mid
}

// withinLatency chooses the fastest point that meets --latency. It keeps a baseline that meets it and is as fast.
func (v verdict) withinLatency(baseName, score string) (result string, command []string, gain bool) {
	best, lowest, c := -1, 0, v.contrast
	for i := range v.measured {
		if v.p99(i) <= v.p99Max && (best < 0 || c.means[i] > c.means[best]) {
			best = i
		}
		if v.p99(i) < v.p99(lowest) {
			lowest = i
		}
	}
	switch limit := span(v.p99Max); {
	case best < 0:
		return fmt.Sprintf("no value has a p99 within %s. The lowest is %s, with %s.",
			limit, span(v.p99(lowest)), v.results.name(*v.measured[lowest])), nil, false
	case v.p99(v.baseline) <= v.p99Max && !c.faster(best, v.baseline):
		return fmt.Sprintf("%s has a p99 within %s, and no such value beats it.", baseName, limit), nil, false
	default:
		return fmt.Sprintf("%s is the best value with a p99 within %s. Its p99 is %s, against %s for %s, and the %s "+
				"changes by %+.0f %%. To use it, run:", v.results.name(*v.measured[best]), limit, span(v.p99(best)),
				span(v.p99(v.baseline)), baseName, score, 100*(c.ratio(best, v.baseline)-1)),
			v.subject.command(changes(v.results.Axes, *v.measured[best])), true
	}
}
