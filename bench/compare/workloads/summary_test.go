package workloads

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"

	workload "sluice/bench/compare/rows"
	"sluice/bench/report/term"
)

func TestEveryWorkloadHasANameAndKeepsItsAlias(t *testing.T) {
	headlines := 0
	for _, family := range workload.All(workload.Settings{Divide: 1}) {
		name := nameOf(family.ID)
		o, err := parseCompare(testHost(io.Discard), []string{"-headline", "-only", name + "," + family.ID})
		if err != nil || name == family.ID || !slices.Equal(o.only, []string{family.ID, family.ID}) {
			t.Errorf("%s is named %q and selects %v: %v", family.ID, name, o.only, err)
		}
		for _, group := range family.Groups {
			for _, cell := range group.Cells {
				if o.selects(family, cell) {
					headlines++
				}
			}
		}
	}
	if headlines != 6 {
		t.Errorf("--headline selects %d cases, want 6", headlines)
	}
}

func TestRatiosAboveOneAreBetterThanEtcd(t *testing.T) {
	runs := func(rate, p99, cpu float64, peaks ...float64) (all []workload.Sample) {
		for _, peak := range peaks {
			all = append(all, workload.Sample{
				workload.Rate: rate, workload.P99: p99, workload.CPU: cpu, workload.Peak: peak,
			})
		}
		return all
	}
	etcd := runs(100, 40, 30, 50, 50, 50)
	r := Results{Cells: []CellResult{
		{Family: "W2", Sluice: runs(200, 10, 10, 100, 100, 100), Etcd: etcd},
		{Family: "W2", Sluice: runs(800, 10, 10, 100, 100, 100), Etcd: etcd},
		{Family: "W2", Error: "no space"},
		{Family: "W5", Sluice: runs(50, 80, 60, 40, 45, 60), Etcd: etcd},
	}}
	var out bytes.Buffer
	r.printRatios(term.NewWriter(&out))
	want := "workload cases throughput p99 latency CPU per op peak memory " +
		"put 2 4.00 4.00 3.00 0.50 get 1 0.50 0.50 0.50 (1.11)"
	if !strings.HasSuffix(strings.Join(strings.Fields(out.String()), " "), want) {
		t.Errorf("printed\n%s\nwant it to end with %q", out.String(), want)
	}
}

func TestEveryTableFitsTheWidth(t *testing.T) {
	sample := workload.Sample{}
	for _, m := range workload.Metrics() {
		sample[m] = 1234567
	}
	runs := []workload.Sample{sample, sample}
	var out bytes.Buffer
	var r Results
	w := term.NewWriter(&out)
	for _, family := range workload.All(workload.Settings{Divide: 1}) {
		first := len(r.Cells)
		for _, group := range family.Groups {
			for _, c := range group.Cells {
				r.Cells = append(r.Cells, CellResult{
					Family: family.ID, Cell: c.Name, Op: c.Op, Main: c.Main, Sluice: runs, Etcd: runs,
				})
			}
		}
		printWorkload(w, r.Cells[first:], false)
		printWorkload(w, r.Cells[first:first+1], true)
	}
	printAgainst(w, r, Results{Cells: r.Cells[:3]})
	r.printRatios(w)
	for line := range strings.SplitSeq(out.String(), "\n") {
		if len(line) > term.Width {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
}
