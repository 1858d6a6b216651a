package measure

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"regexp"
	goruntime "runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/bench/report/chart"
	"sluice/bench/report/page"
	"sluice/bench/report/term"
)

const dateLayout = "2006-01-02 15:04 MST"

// describeRun adds the section that says what was run, and on which hardware.
func (o *options) describeRun(p *page.Page, began time.Time, facts ...page.Fact) {
	machine := page.Fact{Name: "Machine of members and clients", Value: Hardware()}
	if o.running() {
		machine.Name = "Machine of the clients; the members' hardware is not known"
	}
	p.Section("What was run")
	p.Facts(false, append([]page.Fact{
		{Name: "Load", Value: o.describe()}, {Name: "Member flags", Value: strings.Join(o.extra, " ")}, machine,
		{Name: "Started", Value: began.Format(dateLayout)},
	}, facts...)...)
	if r := o.replay.recording; r != nil {
		p.Section("What was recorded, and what is modelled", r.Describe()...)
	}
}

// Hardware describes this machine.
func Hardware() string {
	field := func(file, name string) string {
		text, _ := os.ReadFile(file) // other systems lack it
		if m := regexp.MustCompile(name + `\s*: +(.*?)( kB)?\n`).FindSubmatch(text); m != nil {
			return string(m[1])
		}
		return ""
	}
	text := term.Count(goruntime.NumCPU(), "CPU") + ", " + cmp.Or(field("/proc/cpuinfo", "model name"), goruntime.GOARCH)
	if kib, err := strconv.ParseFloat(field("/proc/meminfo", "MemTotal"), 64); err == nil {
		text += fmt.Sprintf(", %.1f GiB", kib/(1<<20))
	}
	return text
}

// page builds the report. before may be nil.
func (r *StageResults) page(t *target, before *StageResults) *page.Page {
	p := &page.Page{Title: "Sluice benchmark"}
	var names, results []string
	rates := chart.Series{}
	for _, run := range r.runs() {
		names, rates.Y = append(names, run.Workload), append(rates.Y, run.Rate)
		result := fmt.Sprintf("%s: %.0f ops/s at a p99 of %s", run.Workload, run.Rate, page.Duration(run.P99))
		if run.Failed > 0 {
			result += ", with " + term.Count(run.Failed, "failed request")
		}
		results = append(results, result)
	}
	p.Verdict(page.Plain, cmp.Or(r.growth(before), strings.Join(results, "; ")), r.summarizeChanges(before))
	t.drawAdvice(p, r.runs())
	if table, note := r.recordedPace(before); table.Rows != nil {
		p.Section("At the recorded speed", note)
		p.Table("Medians", table)
	}
	if before != nil && !r.searched() {
		for _, run := range r.runs() {
			r.drawAgainst(p, before, run)
		}
	}
	length := page.Fact{Name: "Operations per workload", Value: strconv.Itoa(t.spec.Ops)}
	if t.spec.Duration > 0 {
		length = page.Fact{Name: "Time per workload", Value: t.length()}
	}
	t.describeRun(p, r.Began, length, page.Fact{Name: "Server", Value: r.Run.Server})
	if recorded := t.replay.recording; recorded != nil {
		p.Table("The replay beside the recording", replayTable(recorded, r.Run))
	}
	for _, run := range r.runs() {
		run.draw(p, t.unmetered)
		run.drawSeconds(p)
	}
	for _, run := range r.runs() {
		run.drawMembers(p, r.Names)
	}
	p.Panels = append(p.Panels,
		chart.Stacks{Title: "Throughput", Unit: "ops/s", XTitle: "workload", X: names, Series: []chart.Series{rates}})
	if r.Run.Parts != nil {
		p.Panels = append(p.Panels, breakdownPanel("workload", names, r.runs()))
	}
	return p
}

// draw adds a workload's section.
func (r Run) draw(p *page.Page, unmetered error) {
	notes := r.warnings()
	facts := []page.Fact{{Name: "Throughput", Value: number0(r.Rate) + " ops/s"}}
	latency := page.Bars{Title: "Latency distribution", Full: true}
	if r.Writes != nil {
		notes = append(notes, "Throughput and latency last until the watchers have the event. The mean request is the put.")
		facts = append(facts, page.Fact{Name: "Writers", Value: number0(r.Writes.Rate) + " puts/s"},
			page.Fact{Name: "Put p99", Value: page.Duration(r.Writes.P99)})
	}
	facts = append(facts, page.Fact{Name: "Mean request", Value: page.Duration(r.Mean)})
	if r.Allocs > 0 {
		facts = append(facts, page.Fact{Name: "Server CPU per op", Value: page.Duration(r.CPU)},
			page.Fact{Name: "Fsyncs per op", Value: chart.Number(r.Fsyncs)},
			page.Fact{Name: "Allocations per op", Value: number0(r.Allocs)},
			page.Fact{Name: "Resident memory", Value: number0(r.Resident) + " MiB"})
	}
	switch missing := "There is no breakdown by stage, because "; {
	case r.Parts != nil:
	case len(r.Members) > 0:
		notes = append(notes, missing+"the members' request times do not fit in this load's. They may have other clients.")
	case unmetered != nil:
		notes = append(notes, missing+"the metrics could not be read: "+unmetered.Error())
	default:
		notes = append(notes, missing+"the servers are not Sluice.")
	}
	p.Section("Workload: "+r.Workload, notes...)
	p.Facts(true, facts...)
	if r.Parts != nil {
		p.Bars(r.waterfall())
	}
	for i, v := range []float64{r.P10, r.P50, r.P90, r.P99, r.P999, r.Max} {
		label := []string{"p10", "p50", "p90", "p99", "p99.9", "slowest"}[i]
		latency.Rows = append(latency.Rows, page.Solid(label, page.Duration(v), v, page.Plain))
	}
	p.Bars(latency)
}

// drawAgainst puts a run beside the earlier one of its workload.
func (r *StageResults) drawAgainst(p *page.Page, before *StageResults, is Run) {
	title := is.Workload + " against " + before.Began.Format(dateLayout)
	was, ok := before.counterpart(is.Workload)
	if !ok {
		p.Section(title, "The earlier results have no such workload.")
		return
	}
	flags := strings.Join(append([]string{""}, before.Flags...), " ") // they are meant to differ
	notes := []string{"Before: " + describeEarlier(before.Load+flags, r.Load+flags)}
	if len(was.Fifths)+len(is.Fifths) > 0 {
		notes = append(notes,
			"Whiskers span the throughput of each fifth of a run. Separate runs can differ by more; a sweep measures that.")
	}
	p.Section(title, notes...)
	labels := []string{label(was.Server, "before"), label(is.Server, "now")}
	compare := func(title string, was, is float64, format func(float64) string) page.Bars {
		bars := beforeAndNow(title, was, is, format)
		bars.Rows[0].Label, bars.Rows[1].Label = labels[0], labels[1]
		return bars
	}
	rate := compare("Throughput", was.Rate, is.Rate, func(v float64) string { return number0(v) + " ops/s" })
	for i, run := range []Run{was, is} {
		if len(run.Fifths) > 0 {
			rate.Rows[i].Low, rate.Rows[i].High = slices.Min(run.Fifths), slices.Max(run.Fifths)
		}
	}
	p.Bars(rate)
	if !was.Restarted && !is.Restarted {
		p.Bars(compare("Server CPU per op", was.CPU, is.CPU, page.Duration))
	}
	p.Bars(compare("p50", was.P50, is.P50, page.Duration))
	p.Bars(compare("p99", was.P99, is.P99, page.Duration))
	drawBreakdowns(p, labels, []Run{was, is})
}

func beforeAndNow(title string, was, is float64, format func(float64) string) page.Bars {
	if change := (is - was) / was; !math.IsNaN(change) && !math.IsInf(change, 0) {
		title += ": " + term.Change(was, is)
	}
	return page.Bars{Title: title, Rows: []page.Bar{
		page.Solid("before", format(was), was, "c-outside"), page.Solid("now", format(is), is, page.Plain),
	}}
}

// drawMembers adds the members' stages, mailboxes and gates. names has the members' names by hexadecimal ID.
func (r Run) drawMembers(p *page.Page, names map[string]string) {
	for _, f := range r.Members {
		p.Section(fmt.Sprintf("%s (%s) during %s", f.Member, f.role(), r.Workload))
		f = f.withPeerNames(names)
		slices.SortFunc(f.Mailboxes, func(a, b MailboxFlow) int { return cmp.Compare(a.Name, b.Name) })
		for i, table := range flowTables(f) {
			p.Table([]string{"Stages", "Mailboxes", "Gates"}[i], readable(table, page.Duration))
		}
	}
}

// withPeerNames returns a copy whose mailboxes have the peers' names in place of their IDs.
func (f Flow) withPeerNames(names map[string]string) Flow {
	f.Mailboxes = slices.Clone(f.Mailboxes)
	for id, name := range names {
		for i, m := range f.Mailboxes {
			f.Mailboxes[i].Name = strings.Replace(m.Name, "-"+id, "-"+name, 1)
		}
	}
	return f
}

// readable moves the unit of a terminal table's times from its headings into its cells.
func readable(t term.Table, format func(micros float64) string) term.Table {
	for i, head := range t.Head {
		for unit, micros := range map[string]float64{"us": 1, "s": 1e6} {
			if m := regexp.MustCompile(`^(.*) ` + unit + `(/.*)?$`).FindStringSubmatch(head); m != nil {
				t.Head[i] = m[1] + m[2]
				for _, row := range t.Rows {
					if i < len(row) {
						v, _ := strconv.ParseFloat(row[i], 64) // this package formatted it
						row[i] = format(v * micros)
					}
				}
			}
		}
	}
	return t
}
