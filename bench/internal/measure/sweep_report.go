package measure

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"sluice/bench/chart"
	"sluice/bench/internal/term"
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

// waits returns the mailboxes that the report shows. The fleet workload does not read them.
func (r *SweepResults) waits() []string {
	if r.ofFleet() {
		return nil
	}
	return waitsShown()
}

// waitsShown are the mailboxes that a sweep's report shows, in the order of a write.
func waitsShown() []string {
	return []string{"propose", "replicate-intake", "persist", "apply", "watch", "backend"}
}

// table is the report page's table: each point's medians, and the waits on the leader.
func (r *SweepResults) table() (t chart.Table) {
	for _, a := range r.Axes {
		t.Head = append(t.Head, a.Flag)
	}
	for _, m := range r.measures() {
		t.Head = append(t.Head, m.name+" "+m.unit)
	}
	for _, box := range r.waits() {
		t.Head = append(t.Head, box+" wait us")
	}
	for _, p := range r.Points {
		row := slices.Clone(p.Values)
		for _, m := range r.measures() {
			mid, _, _ := p.median(m.of)
			row = append(row, chart.Number(mid))
		}
		for _, box := range r.waits() {
			mid, _, _ := p.median(func(r Run) float64 { return r.leader().wait(box) })
			row = append(row, chart.Number(mid))
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func (r *SweepResults) rounds() (n int) {
	for _, p := range r.Points {
		n = max(n, len(p.Runs))
	}
	return n
}

// printAgainst shows how the points that both sweeps have moved.
func (r *SweepResults) printAgainst(w *term.Writer, before *SweepResults) {
	w.Linef("\nAgainst %s, %s\n", before.Began.Format("2006-01-02 15:04"), before.Load)
	t := term.Table{Head: []string{"point", "measure", "before", "now", "change"}, Keys: 2}
	for _, p := range r.Points {
		i := slices.IndexFunc(before.Points, func(o Point) bool { return before.name(o) == r.name(p) })
		if i < 0 {
			continue
		}
		for _, m := range r.measures() {
			was, _, _ := before.Points[i].median(m.of)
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

// drawing shows one axis as lines, two as maps.
func (r *SweepResults) drawing() chart.Report {
	report := chart.Report{
		Title: "Sluice: sweep of " + r.Axes[0].Flag,
		Notes: []string{
			r.Load, fmt.Sprintf("%s, %d CPUs, medians of %d runs", r.Began.Format(time.RFC1123), r.CPUs, r.rounds()),
		},
	}
	if len(r.Axes) == 1 {
		report.Panels = r.lines()
	} else {
		report.Title += " and " + r.Axes[1].Flag
		report.Panels = r.maps()
	}
	report.Tables = []chart.Table{r.table()}
	return report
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
	var flows []Flow
	for _, p := range r.Points {
		flows = append(flows, p.typical())
	}
	return append(panels, flowPanels(x.Flag, x.Values, flows)...)
}

// typical is the leader's flow in the run with the middle throughput.
func (p Point) typical() Flow {
	if len(p.Runs) == 0 {
		return Flow{}
	}
	sorted := slices.SortedFunc(slices.Values(p.Runs), func(a, b Run) int { return cmp.Compare(a.Rate, b.Rate) })
	return sorted[len(sorted)/2].leader()
}

func (r *SweepResults) maps() (panels []chart.Panel) {
	down, across := r.Axes[0], r.Axes[1]
	add := func(title, unit string, of func(Run) float64) {
		h := chart.Heat{
			Title: title, Unit: unit, XTitle: across.Flag, YTitle: down.Flag, X: across.Values, Y: down.Values,
		}
		for i := range down.Values {
			var row []float64
			for j := range across.Values {
				mid, _, _ := r.Points[i*len(across.Values)+j].median(of)
				row = append(row, mid)
			}
			h.Values = append(h.Values, row)
		}
		panels = append(panels, h)
	}
	for _, m := range r.measures() {
		add(m.name, m.unit, m.of)
	}
	for _, box := range r.waits() {
		add("mean wait in "+box, "us", func(r Run) float64 { return r.leader().wait(box) })
	}
	return panels
}
