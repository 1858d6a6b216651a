package workloads

import (
	"bytes"
	"strings"
	"testing"

	"sluice/bench/compare/workloads/workload"
	"sluice/bench/report/term"
)

// A gate's row has the ratio, its interval, the limit and the goal, each with its own verdict.
func TestGateRows(t *testing.T) {
	gates := []workload.Gate{
		{Metric: workload.CPU, Limit: 3, Goal: 8},
		{Metric: workload.Allocs, Limit: 40, Goal: 12, Absolute: true},
		{Metric: workload.P99, Limit: 0.5, Goal: 0.1}, // of which nothing was measured
	}
	with := func(cpu, allocs float64) []workload.Sample {
		return []workload.Sample{{workload.CPU: cpu, workload.Allocs: allocs}}
	}
	cells := []CellResult{
		{Family: "W2", Cell: "put", Gates: gates, Sluice: with(20, 50), Etcd: with(80, 160)},
		{Family: "W2", Cell: "put 1 KB", Gates: gates[:1], Sluice: with(10, 50), Etcd: with(80, 160)},
	}
	var out bytes.Buffer
	w := term.NewWriter(&out)
	for _, c := range cells {
		printGates(w, c)
	}
	var got []string
	for line := range strings.Lines(out.String()) {
		got = append(got, strings.Join(strings.Fields(line), " "))
	}
	want := []string{
		"CPU us/op, etcd/sluice 4.00 (4.00-4.00): gate at least 3.00 PASS, goal 8.00 FAIL",
		"allocs/op, sluice 50.0 (50.0-50.0): gate at most 40.0 FAIL, goal 12.0 FAIL",
		"CPU us/op, etcd/sluice 8.00 (8.00-8.00): gate at least 3.00 PASS, goal 8.00 PASS",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("printed\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	out.Reset()
	(&Results{Cells: cells}).printGateSummary(w)
	last := "2 cases. Gates: 2 PASS, 0 UNSURE, 1 FAIL, 1 not measured. Goals: 1 PASS, 0 UNSURE, 2 FAIL.\n"
	if !strings.HasSuffix(out.String(), last) {
		t.Errorf("printed %q, want %q at its end", out.String(), last)
	}
}

// Of a cell whose runs are events, the worst run of each member is shown next to the median.
func TestWorstRunsShown(t *testing.T) {
	cell := CellResult{
		Family: "W13", Cell: "kill -9 of the leader", Op: "loss", Event: true,
		Sluice: samples(workload.Gap, 20, 70, 30), Etcd: samples(workload.Gap, 1500, 1400, 3100),
	}
	var out bytes.Buffer
	printCell(term.NewWriter(&out), cell)
	text := strings.Join(strings.Fields(out.String()), " ")
	want := "write gap ms 30.0 (max 70.0) 1500 (max 3100)"
	if !strings.Contains(text, want) {
		t.Errorf("printed %q, want %q in it", text, want)
	}
}

// A cell that the machine cannot run is no failure, and says why it is missing.
func TestSkippedCell(t *testing.T) {
	cell := CellResult{Family: "FSYNC", Cell: "put", Skipped: "no tracer", Gates: []workload.Gate{
		{Metric: workload.Rate, Limit: 1.2},
	}}
	var out bytes.Buffer
	printCell(term.NewWriter(&out), cell)
	if !strings.Contains(out.String(), "skipped: no tracer") {
		t.Errorf("printed %q", out.String())
	}
	if err := (&Results{Cells: []CellResult{cell}}).failures(); err != nil {
		t.Error(err)
	}
}
