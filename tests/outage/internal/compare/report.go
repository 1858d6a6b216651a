package compare

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/tests/outage/internal/schedule"
	"sluice/tests/outage/internal/verdict"
)

// String describes the result in a few lines.
func (r Result) String() string {
	if r.Err != nil {
		return fmt.Sprintf("ERROR %s\n      %s", r.Scenario.Name(), strings.ReplaceAll(r.Err.Error(), "\n", "; "))
	}
	head := "ok    " + r.Scenario.Name()
	if len(r.Findings) > 0 {
		head = "WORSE " + r.Scenario.Name()
	}
	if r.Rerun {
		head += " (rerun)"
	}
	lines := []string{head, "Sluice " + describe(r.Sluice)}
	if len(r.Etcd.Probes) > 0 {
		lines = append(lines, "etcd   "+describe(r.Etcd))
	}
	for _, f := range r.Findings {
		lines = append(lines, fmt.Sprintf("Sluice %s: %s", f.Class, f.Detail))
	}
	for _, f := range r.Unconfirmed {
		lines = append(lines, fmt.Sprintf("in one run only, Sluice %s: %s", f.Class, f.Detail))
	}
	return strings.Join(lines, "\n      ")
}

func describe(o verdict.Outcome) string {
	service := "recovered"
	if !o.Recovered() {
		service = "needs an operator"
	}
	if len(o.Fenced) > 0 {
		service += ", fenced " + strings.Join(o.Fenced, " and ")
	}
	if o.LeaseLost {
		service += ", lost a lease"
	}
	if o.Leases != (verdict.Tally{}) {
		service += fmt.Sprintf(", kept %d of %d leases", o.Leases.OK, o.Leases.OK+o.Leases.Failed)
	}
	requests := o.Requests()
	return fmt.Sprintf("%4d of %4d requests failed, gap %4.1f s, watch delay %5.2f s, %2d elections, %2d exits, %s",
		requests.Failed, requests.Failed+requests.OK, o.Gap.Seconds(), o.WatchDelay().Seconds(), o.Elections, o.Exits,
		service)
}

// Table returns a Markdown table with one row for each single fault and one for all pairs.
func Table(results []Result) string {
	const pairs = "pairs"
	rows := map[schedule.Fault][]Result{}
	for _, r := range results {
		name := r.Scenario.Events[0].Fault
		if len(r.Scenario.Events) > 1 {
			name = pairs
		}
		if r.Err == nil {
			rows[name] = append(rows[name], r)
		}
	}
	lines := []string{
		"Cells with two figures give Sluice / etcd.", "",
		"| Fault | Scenarios | Failed requests, % | Median gap, s | Longest gap, s " +
			"| Longest watch delay, s | Elections | Need an operator | Findings |",
		"|---|--:|--:|--:|--:|--:|--:|--:|--:|",
	}
	names := schedule.Faults()
	for _, s := range append(schedule.Recipes(), schedule.Soak()) {
		if fault := s.Events[0].Fault; !slices.Contains(names, fault) {
			names = append(names, fault)
		}
	}
	for _, name := range append(names, pairs) {
		if len(rows[name]) == 0 {
			continue
		}
		var s, e totals
		findings := 0
		for _, r := range rows[name] {
			s.add(r.Sluice)
			e.add(r.Etcd)
			findings += min(1, len(r.Findings))
		}
		lines = append(lines, fmt.Sprintf(
			"| %s | %d | %.0f / %.0f | %.1f / %.1f | %.1f / %.1f | %.1f / %.1f | %d / %d | %d / %d | %d |",
			name, len(rows[name]), s.failedPercent(), e.failedPercent(), s.medianGap(), e.medianGap(),
			slices.Max(s.gaps).Seconds(), slices.Max(e.gaps).Seconds(), s.watchDelay.Seconds(), e.watchDelay.Seconds(),
			s.elections, e.elections, s.operators, e.operators, findings))
	}
	return strings.Join(lines, "\n")
}

// totals sums up one server's outcomes in one row.
type totals struct {
	failed, requests, operators int
	elections                   uint64
	gaps                        []time.Duration
	watchDelay                  time.Duration
}

func (t *totals) add(o verdict.Outcome) {
	requests := o.Requests()
	t.failed += requests.Failed
	t.requests += requests.Failed + requests.OK
	t.elections += o.Elections
	t.gaps = append(t.gaps, o.Gap)
	t.watchDelay = max(t.watchDelay, o.WatchDelay())
	if !o.Recovered() {
		t.operators++
	}
}

func (t *totals) failedPercent() float64 {
	return 100 * float64(t.failed) / float64(max(1, t.requests))
}

func (t *totals) medianGap() float64 {
	return slices.Sorted(slices.Values(t.gaps))[len(t.gaps)/2].Seconds()
}
