package workloads

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"sluice/bench/compare/workloads/workload"
	"sluice/bench/report/term"
	"sluice/tests/testkit/external"
	"sluice/tests/testkit/longtest"
)

// The line of a kind of long work has both kinds of calls on both members, each against its own quiet value; what
// etcd does is in brackets, since no gate is about it.
func TestMatrix(t *testing.T) {
	run := func(put, get float64) workload.Sample {
		return workload.Sample{
			workload.Rate: 1000, workload.Wall: 500, workload.Peak: 80, workload.Failures: 3,
			workload.PutQuiet99: 100, workload.PutBeside99: 100 * put, workload.PutSlower99: put, workload.PutSlower3: 1,
			workload.GetQuiet99: 200, workload.GetBeside99: 200 * get, workload.GetSlower99: get, workload.GetSlower3: 1,
		}
	}
	var gates []workload.Gate
	for _, m := range []workload.Metric{workload.PutSlower99, workload.GetSlower99} {
		gates = append(gates, workload.Gate{Metric: m, Limit: 1.5, Absolute: true})
	}
	var out bytes.Buffer
	printMatrix(term.NewWriter(&out), []CellResult{
		{
			Cell: "LIST", Gates: gates, Sluice: []workload.Sample{run(1.4, 1.6), run(1.2, 2)},
			Etcd: []workload.Sample{run(5, 1), run(7, 1)},
		},
		{Cell: "defrag", Gates: gates, Error: "no space"},
	})
	var got []string
	for line := range strings.Lines(out.String()) {
		if line != "\n" && !strings.HasPrefix(line, "call") {
			got = append(got, strings.Join(strings.Fields(line), " "))
		}
	}
	want := []string{
		"LIST",
		"put sluice 1000 100 130 1.30 (1.20-1.40) 1.00 3.00 500 80.0 PASS",
		"put etcd 1000 100 600 6.00 (5.00-7.00) 1.00 3.00 500 80.0 (FAIL)",
		"get sluice 1000 200 360 1.80 (1.60-2.00) 1.00 3.00 500 80.0 FAIL",
		"get etcd 1000 200 200 1.00 (1.00-1.00) 1.00 3.00 500 80.0 (PASS)",
		"defrag", "failed: no space",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("printed\n%s", out.String())
	}
}

// The matrix runs against Sluice alone, with work that ends by itself and work that loops.
func TestInterferenceAlone(t *testing.T) {
	longtest.Only(t)
	external.Need(t)
	o, err := parseCompare(testHost(io.Discard), "compare", []string{
		"-quick", "-alone", "-pairs", "1", "-divide", "100", "-duration", "200ms", "-only", workload.LongWork,
		"-match", "of", "-dir", t.TempDir(),
	})
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	o.Stdout = &out
	if err := runCompare(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"LIST of", "compaction of", "defragmentation of"} {
		if !strings.Contains(out.String(), name) {
			t.Errorf("%s is not in the matrix:\n%s", name, out.String())
		}
	}
	if strings.Contains(out.String(), "leases expire") || strings.Contains(out.String(), "failed:") {
		t.Errorf("printed\n%s", out.String())
	}
}
