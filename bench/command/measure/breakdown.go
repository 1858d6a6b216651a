package measure

import (
	"fmt"
	"slices"
	"strings"

	"sluice/bench/process"
	"sluice/bench/report/chart"
	"sluice/bench/report/page"
	"sluice/internal/gates"
	"sluice/internal/steps"
)

const partSeconds = "sluice_request_part_seconds_total"

// Part is the mean time of a request in one step, in microseconds.
type Part struct {
	Name             string
	Waiting, Working float64
	Unsplit          float64 `json:",omitempty"` // not known to be either
}

func (p Part) total() float64 { return p.Waiting + p.Working + p.Unsplit }

// breakdown divides the clients' mean latency, given what the members' metrics have gained in sum. The members time
// every request, and the steps of a sample divide that time. It returns nil if they timed none, or if their mean
// exceeds the clients', as it can when they serve other clients too.
func breakdown(mean float64, gained readings) (parts []Part) {
	inside, sampled := 1e6*gained.sum("sluice_request_seconds_sum")/gained.requests(), gained.sum(partSeconds)
	if !(inside > 0 && inside <= mean) {
		return nil
	}
	names := process.LabelValues(gained, partSeconds+"{part=%q")
	slices.SortFunc(names, steps.Compare)
	for _, name := range slices.Compact(names) {
		in := func(state string) float64 {
			return inside * gained[fmt.Sprintf("%s{part=%q,state=%q}", partSeconds, name, state)] / sampled
		}
		if p := (Part{Name: name, Waiting: in("waiting"), Working: in("working")}); p.total() > 0 {
			parts = append(parts, p)
		}
	}
	if parts == nil {
		parts = []Part{{Name: steps.Members, Unsplit: inside}}
	}
	return append(parts, Part{Name: steps.Outside, Unsplit: mean - inside})
}

// sum adds up the series of a family with labels.
func (r readings) sum(family string) float64 { return process.SumSamples(r, family+"{") }

func (r readings) requests() float64 { return r.sum("sluice_request_seconds_count") }

func (p Part) color() string {
	if gates.Table[p.Name].Step {
		return "c-admission"
	}
	return "c-" + strings.Replace(p.Name, steps.Outside, "outside", 1)
}

func segments(parts ...Part) (all []page.Segment) {
	for _, p := range parts {
		add := func(state string, v float64) {
			if name := p.Name + state + ": " + page.Duration(v); v > 0 {
				all = append(all, page.Segment{Name: name, Color: p.color(), Value: v, Waiting: state == ", waiting"})
			}
		}
		add(", waiting", p.Waiting)
		add(", working", p.Working)
		add("", p.Unsplit)
	}
	return all
}

const breakdownTitle = "Where one request's time went"

var stateLegend = []page.Segment{
	{Name: "waiting for a mailbox, an earlier batch or another member", Color: "quiet", Waiting: true},
	{Name: "working, or waiting for a CPU", Color: "quiet"},
}

// waterfall has a row for the mean request, and one for each of its parts, which starts where the previous one ends.
func (r Run) waterfall() page.Bars {
	b := page.Bars{Title: breakdownTitle, Full: true, Legend: stateLegend, Note: "The members time every request, " +
		"and the steps of a sample divide that time. The rest passed in the client, the network and sockets."}
	b.Rows = []page.Bar{
		{Columns: []string{"waiting", "working", "share"}, Text: "total"},
		{Label: "mean request", Text: page.Duration(r.Mean), Segments: segments(r.Parts...)},
	}
	if r.Others > 0 {
		b.Note += fmt.Sprintf(" The members' times include %.0f other requests.", r.Others)
	}
	before := page.Segment{Color: "track"}
	for _, p := range r.Parts {
		b.Rows = append(b.Rows, page.Bar{
			Label: p.Name, Hint: steps.Of(p.Name).Meaning, Segments: append([]page.Segment{before}, segments(p)...),
			Text: page.Duration(p.total()), Columns: []string{
				page.Duration(p.Waiting), page.Duration(p.Working), fmt.Sprintf("%.0f %%", 100*p.total()/r.Mean),
			},
		})
		before.Value += p.total()
	}
	return b
}

// drawBreakdowns puts the mean requests of several runs side by side, if any of them has parts.
func drawBreakdowns(p *page.Page, labels []string, runs []Run) {
	b := page.Bars{Title: breakdownTitle, Full: true}
	var names []string
	for i, r := range runs {
		row := page.Bar{Label: labels[i], Text: "no steps", Segments: segments(r.Parts...)}
		for _, part := range r.Parts {
			row.Text = page.Duration(r.Mean)
			if part.total() >= r.Mean/200 { // a smaller one is not visible
				names = append(names, part.Name)
			}
		}
		b.Rows = append(b.Rows, row)
	}
	slices.SortFunc(names, steps.Compare)
	for _, name := range slices.Compact(names) {
		b.Legend = append(b.Legend, page.Segment{Name: name, Color: Part{Name: name}.color()})
	}
	b.Legend = append(b.Legend, stateLegend[0])
	if len(names) > 0 {
		p.Bars(b)
	}
}

// breakdownPanel is drawBreakdowns for an SVG file.
func breakdownPanel(xTitle string, labels []string, runs []Run) chart.Panel {
	panel := chart.Stacks{Title: breakdownTitle, Unit: "ms", XTitle: xTitle, X: labels}
	for _, group := range []string{"RPC", "propose", "replicate", "persist", "peers", "apply", "read", steps.Outside} {
		series := chart.Series{Name: group, Y: make([]float64, len(runs))}
		for i, r := range runs {
			for _, part := range r.Parts {
				if steps.Of(part.Name).Group == group {
					series.Y[i] += part.total() / 1000
				}
			}
		}
		panel.Series = append(panel.Series, series)
	}
	return panel
}
