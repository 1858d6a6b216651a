package measure

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"sluice/bench/report/chart"
	"sluice/bench/report/page"
	"sluice/bench/report/term"
)

// measure is what a sweep shows of a point.
type measure struct {
	name, unit string
	of         func(Run) float64
}

func sweepMeasures() []measure {
	return []measure{
		{"throughput", "ops/s", func(r Run) float64 { return r.Rate }},
		{"p50", "ms", func(r Run) float64 { return r.P50 / 1000 }},
		{"p99", "ms", func(r Run) float64 { return r.P99 / 1000 }},
		{"server CPU", "us/op", func(r Run) float64 { return r.CPU }},
		{"fsyncs", "per op", func(r Run) float64 { return r.Fsyncs }},
	}
}

// scoreWrites is what a sweep of the watch workload compares. The rate of delivery hides what the writers lose.
const scoreWrites = "throughput of writers"

func watchMeasures() []measure {
	unknown := &Speed{Rate: math.NaN(), P99: math.NaN()} // a file of --against may lack the writers
	writes := func(r Run) Speed { return *cmp.Or(r.Writes, unknown) }
	return []measure{
		{"writers", "puts/s", func(r Run) float64 { return writes(r).Rate }},
		{"put p99", "ms", func(r Run) float64 { return writes(r).P99 / 1000 }},
		{"delivered", "puts/s", func(r Run) float64 { return r.Rate }},
		{"event p50", "ms", func(r Run) float64 { return r.P50 / 1000 }},
		{"event p99", "ms", func(r Run) float64 { return r.P99 / 1000 }},
	}
}

// ofFleet reports whether the sweep ran the fleet workload.
func (r *SweepResults) ofFleet() bool { return r.Score != "" && r.Score != scoreWrites }

// measures returns what the sweep shows. The first is the one that it compares.
func (r *SweepResults) measures() []measure {
	switch {
	case r.ofFleet():
		return fleetMeasures(r.Score)
	case r.Score == scoreWrites:
		return watchMeasures()
	}
	return sweepMeasures()
}

// waits returns the mean waits in the leader's mailboxes, in the order of a write.
func (r *SweepResults) waits() (all []measure) {
	if r.ofFleet() {
		return nil
	}
	for _, box := range []string{"propose", "replicate-intake", "persist", "apply", "watch", "backend"} {
		all = append(all, measure{box, "ms of waiting", func(r Run) float64 { return r.leader().wait(box) / 1000 }})
	}
	return all
}

// figures returns the first three measures of a run, which fit on one line.
func (r *SweepResults) figures(run Run) string {
	var figures []string
	for _, m := range r.measures()[:3] {
		figures = append(figures, m.name+" "+chart.Number(m.of(run))+" "+m.unit)
	}
	return strings.Join(figures, ", ")
}

// printUnfinished shows the medians of a sweep that has ended early. It compares nothing, because the test for a
// difference needs whole rounds, and a number of them that was fixed in advance.
func (r *SweepResults) printUnfinished(w *term.Writer, s subject, rounds int) {
	runs := 0
	for _, p := range r.all() {
		runs += len(p.Runs)
	}
	if runs == 0 {
		return
	}
	w.Linef("%s; unfinished, with %d of %s\n", r.Load, runs, term.Count(rounds*len(r.all()), "run"))
	w.Table(verdict{results: r, subject: s}.medians("runs", func(p *Point) string { return fmt.Sprint(len(p.Runs)) }))
}

// earlier returns the point of another sweep that has the same settings.
func (r *SweepResults) earlier(before *SweepResults, p Point) *Point {
	if before != nil {
		for _, was := range before.all() {
			if before.name(*was) == r.name(p) {
				return was
			}
		}
	}
	return nil
}

// printAgainst shows how the points that both sweeps have moved.
func (r *SweepResults) printAgainst(w *term.Writer, before *SweepResults) {
	printAgainstHeading(w, before.Began, before.Load, r.Load)
	w.Linef("")
	t := term.Table{Head: []string{"point", "measure", "before", "now", "change"}, Keys: 2}
	for _, p := range r.Points {
		earlier := r.earlier(before, p)
		if earlier == nil {
			continue
		}
		for _, m := range r.measures() {
			was, _, _ := earlier.median(m.of)
			is, _, _ := p.median(m.of)
			t.Rows = append(t.Rows, []string{
				r.name(p), m.name + " " + m.unit, chart.Number(was), chart.Number(is), term.Change(was, is),
			})
		}
	}
	if len(t.Rows) == 0 {
		w.Linef("The two sweeps have no values in common.")
		return
	}
	w.Table(t)
}

// page builds a sweep's report. before may be nil.
func (o *sweepOptions) page(v verdict, before *SweepResults) *page.Page {
	r, end, level := v.results, v.conclude(), page.Plain
	p := &page.Page{Title: "Sluice: sweep of " + r.Axes[0].Flag}
	if end.gain {
		level = page.OK
	}
	p.Verdict(level, "Result: "+cmp.Or(end.result, "none"), append(end.notes, r.fleetWarnings()...),
		term.Quote(end.command...))
	if err := r.failed(); err != nil {
		p.Verdict(page.Bad, "Some values could not be measured", strings.Split(err.Error(), "\n"))
	}
	var against page.Fact
	if before != nil {
		against = page.Fact{
			Name: "Before", Value: before.Began.Format(dateLayout) + ": " + describeEarlier(before.Load, r.Load),
		}
	}
	o.describeRun(p, r.Began, page.Fact{Name: "Runs per value", Value: fmt.Sprint(o.rounds)}, against)
	p.Section("Results", "Bars are medians, and whiskers span all runs. Steps are those of the run with the median throughput.")
	var labels []string
	var runs []Run
	charts := make([]page.Bars, len(r.measures()))
	add := func(label string, point *Point, level page.Level) {
		labels, runs = append(labels, label), append(runs, point.typical())
		for i, m := range r.measures() {
			mid, low, high := point.median(m.of)
			bar := page.Solid(label, chart.Number(mid), mid, level)
			bar.Low, bar.High = low, high
			charts[i].Title, charts[i].Rows = m.name+", "+m.unit, append(charts[i].Rows, bar)
		}
	}
	for _, point := range r.all() {
		label := strings.Join(point.Values, ", ")
		if was := r.earlier(before, *point); was != nil {
			add(label+" before", was, "c-outside")
		}
		add(label+" "+v.mark(point), point, page.Plain)
	}
	charts[0].Full = true
	for _, c := range charts {
		p.Bars(c)
	}
	drawBreakdowns(p, labels, runs)
	p.Table("Medians", v.table())
	if waits := r.waits(); waits != nil {
		t := term.Table{Head: []string{"value"}, Keys: 1}
		for _, point := range r.Points {
			t.Rows = append(t.Rows, []string{r.name(point)})
		}
		for _, m := range waits {
			t.Head = append(t.Head, m.name)
			for i, point := range r.Points {
				mid, _, _ := point.median(m.of)
				t.Rows[i] = append(t.Rows[i], chart.Number(mid))
			}
		}
		p.Table("Mean wait in the leader's mailboxes, ms", t)
	}
	if len(r.Axes) == 1 {
		p.Panels = r.lines()
	} else {
		p.Title += " and " + r.Axes[1].Flag
		p.Drawing(p.Title, r.maps()...)
	}
	return p
}

func (r *SweepResults) lines() (panels []chart.Panel) {
	x := r.Axes[0]
	for _, m := range r.measures() {
		s := chart.Series{Name: m.name}
		for _, p := range r.Points {
			mid, low, high := p.median(m.of)
			s.Y, s.Low, s.High = append(s.Y, mid), append(s.Low, low), append(s.High, high)
		}
		panels = append(panels, chart.Lines{
			Title: m.name, Unit: m.unit, XTitle: x.Flag, X: x.Values, Series: []chart.Series{s},
		})
	}
	if r.ofFleet() {
		return panels
	}
	var runs []Run
	for _, p := range r.Points {
		runs = append(runs, p.typical())
	}
	return append(panels, breakdownPanel(x.Flag, x.Values, runs))
}

// typical returns the run with the middle throughput.
func (p Point) typical() Run {
	if len(p.Runs) == 0 {
		return Run{}
	}
	sorted := slices.SortedFunc(slices.Values(p.Runs), func(a, b Run) int { return cmp.Compare(a.Rate, b.Rate) })
	return sorted[len(sorted)/2]
}

func (r *SweepResults) maps() (panels []chart.Panel) {
	down, across := r.Axes[0], r.Axes[1]
	for _, m := range append(r.measures(), r.waits()...) {
		h := chart.Heat{
			Title: m.name, Unit: m.unit, XTitle: across.Flag, YTitle: down.Flag, X: across.Values, Y: down.Values,
		}
		for i := range down.Values {
			var row []float64
			for j := range across.Values {
				mid, _, _ := r.Points[i*len(across.Values)+j].median(m.of)
				row = append(row, mid)
			}
			h.Values = append(h.Values, row)
		}
		panels = append(panels, h)
	}
	return panels
}
