package fleet

import (
	"fmt"
	"math"
	"strings"
	"time"

	"sluice/bench/report/chart"
	htmlpage "sluice/bench/report/page"
	"sluice/bench/report/term"
	"sluice/bench/stats"
)

// stolenCoresMin is the stolen CPU time, per second of a phase, that the summary mentions.
const stolenCoresMin = 0.1

// figure formats a measurement for which 0 means that there is none.
func figure(v float64) string {
	switch {
	case v == 0:
		return "-"
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	case v >= 1:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.2f", v)
}

// Tables returns what the clients saw in each phase, and what the processes used.
func (t *Trial) Tables() []term.Table {
	clients := term.Table{Keys: 1, Head: []string{
		"phase", "write p50 ms", "p99 ms", "get p99 ms", "watch p99 ms", "list page ms", "failed", "marks",
	}}
	costs := term.Table{Keys: 1, Head: []string{
		"phase", "time s", "writes", "CPU s", "cores", "anonymous MiB", "generator cores", "late p99 ms",
	}}
	device := term.Table{Keys: 1, Head: []string{"phase", "device operations", "per second", "device MiB", "per second"}}
	for _, p := range t.Phases {
		verdict := "pass"
		switch {
		case len(p.Missed) > 0 || strings.HasPrefix(t.Stopped, p.Name+":"):
			verdict = "FAIL"
		case !underLoad(p.Name):
			verdict = "-"
		}
		clients.Rows = append(clients.Rows, []string{
			p.Name, figure(p.WriteP50), figure(p.WriteP99), figure(p.GetP99), figure(p.WatchP99), figure(p.PageMax),
			fmt.Sprint(p.Failed), verdict,
		})
		costs.Rows = append(costs.Rows, []string{
			p.Name, figure(p.Seconds), fmt.Sprint(p.Writes), figure(p.CPU), figure(p.CPU / p.Seconds),
			figure(p.Anonymous), figure(p.GeneratorCPU / p.Seconds), figure(p.LateP99),
		})
		if mebibytes := p.DeviceBytes / (1 << 20); mebibytes > 0 {
			device.Rows = append(device.Rows, []string{
				p.Name, figure(p.DeviceOperations), figure(p.DeviceOperations / p.Seconds),
				figure(mebibytes), figure(mebibytes / p.Seconds),
			})
		}
	}
	if len(device.Rows) > 0 {
		return []term.Table{clients, costs, device}
	}
	return []term.Table{clients, costs}
}

// Verdict says in one line whether the trial passed.
func (t *Trial) Verdict() string {
	text := term.Count(t.Nodes, "node") + ": pass"
	if failure := t.Failure(); failure != "" {
		text = term.Count(t.Nodes, "node") + ": FAIL in " + failure
	}
	if t.Bottleneck != "" {
		text += " (limited by the load generator in " + t.Bottleneck + ")"
	}
	return text
}

// summary returns the sentences below the tables.
func (r *Result) summary() (lines []string) {
	t := r.Main()
	if cpu := t.PeriodCPU(); cpu > 0 {
		parts := "five minutes of the steady load"
		if t.Phase(NameCompaction).Seconds > 0 {
			parts += ", a compaction"
		}
		if t.Phase(NameCacheCheck).Seconds > 0 {
			parts += ", three cache checks"
		}
		lines = append(lines, fmt.Sprintf("CPU time of one period: %s s (%s).", figure(cpu), parts))
	}
	for _, p := range t.Phases {
		if cores := p.Stolen / p.Seconds; underLoad(p.Name) && cores >= stolenCoresMin {
			lines = append(lines, fmt.Sprintf("In %s, the hypervisor took %.1f cores from this machine, "+
				"which raises the latencies.", p.Name, cores))
		}
	}
	lines = append(append(lines, r.Notes...), "Pass marks: "+marksText+".")
	for _, p := range t.Phases {
		for _, reason := range p.Missed {
			lines = append(lines, fmt.Sprintf("Missed in %s: %s", p.Name, reason))
		}
	}
	for _, t := range r.Trials {
		if t.Bottleneck != "" && (t == r.Main() || t.Failure() != "") {
			lines = append(lines, "The load generator was a bottleneck, so the cluster may do better than this. "+
				"Run it on another machine with --endpoints.")
			break
		}
	}
	return append(lines, "Result: "+r.Verdict())
}

// Verdict gives the result in one line.
func (r *Result) Verdict() string {
	switch {
	case !r.Searched:
		return r.Main().Verdict()
	case r.Most == 0:
		return "no size passed"
	case r.Ceiling != "":
		return fmt.Sprintf("at least %s, because the search ended early: %s", term.Count(r.Most, "node"), r.Ceiling)
	}
	return "the largest cluster that passed has " + term.Count(r.Most, "node")
}

// Print writes the main trial's tables and the verdict.
func (r *Result) Print(w *term.Writer) {
	if r.Searched {
		w.Linef("\nThe trial with %s:", term.Count(r.Main().Nodes, "node"))
	}
	for _, table := range r.Main().Tables() {
		w.Linef("")
		w.Table(table)
	}
	w.Linef("\n%s", strings.Join(r.summary(), "\n"))
}

// PrintUnfinished prints the phases of an interrupted trial, without a verdict.
func (r *Result) PrintUnfinished(w *term.Writer) {
	if r.Unfinished == nil || len(r.Unfinished.Phases) == 0 {
		return
	}
	w.Linef("\nPhases with %s until the interrupt:", term.Count(r.Unfinished.Nodes, "node"))
	for _, table := range r.Unfinished.Tables() {
		w.Linef("")
		w.Table(table)
	}
}

// Draw adds the verdict to a report, and the main trial's phases, charts over time and tables. label starts each title.
func (r *Result) Draw(report *htmlpage.Page, label string) {
	t, level, lines := r.Main(), htmlpage.OK, r.summary()
	if t.Failure() != "" {
		level = htmlpage.Bad
	}
	report.Verdict(level, label+lines[len(lines)-1], lines[:len(lines)-1])
	report.Section(label+"Phases at "+term.Count(t.Nodes, "node"), "The red line is the pass mark.")
	report.Bars(t.against("Write p99", writeMark, func(p PhaseResult) float64 { return p.WriteP99 }))
	report.Bars(t.against("Watch delay p99", watchMark, func(p PhaseResult) float64 { return p.WatchP99 }))
	report.Bars(t.against("Slowest list page", listPageMark, func(p PhaseResult) float64 { return p.PageMax }))
	for i, table := range t.Tables() {
		report.Table([]string{"What the clients saw", "What the processes used", "Device use"}[min(i, 2)], table)
	}
	var panels []chart.Panel
	var timeline chart.Timeline
	for _, p := range t.Phases {
		timeline.Spans = append(timeline.Spans, chart.Span{Name: p.Name, From: p.Began, To: p.Began + p.Seconds})
	}
	timeline.Seconds = stats.Column(t.Samples, func(s Sample) float64 { return s.At })
	series := func(name string, of func(Sample) float64) chart.Series {
		return chart.Series{Name: name, Y: stats.Column(t.Samples, of)}
	}
	add := func(title, unit string, mark float64, all ...chart.Series) {
		timeline.Title, timeline.Unit, timeline.Limit, timeline.Series = label+title, unit, mark, all
		panels = append(panels, timeline)
	}
	add("write latency, p99", "ms", writeMark.Seconds()*1000,
		series("write p99", func(s Sample) float64 { return gapAtZero(s.WriteP99) }))
	add("watch delay, p99", "ms", watchMark.Seconds()*1000,
		series("watch p99", func(s Sample) float64 { return gapAtZero(s.WatchP99) }))
	add("slowest list page", "ms", listPageMark.Seconds()*1000,
		series("list page", func(s Sample) float64 { return gapAtZero(s.PageMax) }))
	add("failed requests", "per sample", 0, series("failed", func(s Sample) float64 { return float64(s.Failed) }))
	add("CPU", "cores", 0, series("members", func(s Sample) float64 { return s.Cores }),
		series("load generator", func(s Sample) float64 { return s.GeneratorCores }))
	add("anonymous memory", "MiB", 0, series("members", func(s Sample) float64 { return gapAtZero(s.Anonymous) }))
	report.Section(label + "Over time")
	report.Drawing(label+"Over time", panels...)
}

// against draws a latency of each phase under load, in milliseconds, against its pass mark.
func (t *Trial) against(name string, mark time.Duration, of func(PhaseResult) float64) htmlpage.Bars {
	b := htmlpage.Bars{Title: fmt.Sprintf("%s: must be under %g s", name, mark.Seconds()), Mark: float64(mark.Microseconds())}
	for _, p := range t.Phases {
		micros, level := 1000*of(p), htmlpage.OK
		text := htmlpage.Duration(micros)
		if micros >= b.Mark {
			level, text = htmlpage.Bad, "FAIL "+text
		}
		if underLoad(p.Name) {
			b.Rows = append(b.Rows, htmlpage.Solid(p.Name, text, micros, level))
		}
	}
	return b
}

func gapAtZero(v float64) float64 {
	if v == 0 {
		return math.NaN()
	}
	return v
}
