package measure

import (
	"fmt"
	"strings"
	"testing"

	"sluice/internal/gates"
	"sluice/internal/steps"
	"sluice/server/report"
)

// crowdedRun has five members, time in every step, waits at every gate, and ten lines of advice.
func crowdedRun(workload string) Run {
	r := Run{Workload: workload, Rate: 1000, Allocs: 1, Advice: &report.Advice{Summary: "Raise it.", Setting: workload}}
	for i := 0; i < 10 && strings.Count(r.Advice.Text(), "\n") < 10; i++ {
		r.Advice.Evidence = append(r.Advice.Evidence, "A reason.")
	}
	for _, s := range steps.Table {
		p := Part{Name: s.Name, Waiting: 1000}
		if s.Name == "quorum" {
			p.Waiting = 75000
		}
		r.Parts, r.Mean = append(r.Parts, p), r.Mean+p.Waiting
	}
	for i := range 5 {
		f := Flow{Member: fmt.Sprint("m", i+1), Fsync: 2500, Mailboxes: []MailboxFlow{
			{Name: "propose-callers", Messages: 9}, {Name: "peer-9e73-control", Rejected: float64(i)},
		}}
		for name := range gates.Table {
			f.Gates = append(f.Gates, GateFlow{Name: name, Held: 1, Wait: 1})
		}
		r.Members = append(r.Members, f)
	}
	return r
}

func TestSummaryFitsOneScreenAndKeepsTheLargestCauses(t *testing.T) {
	one := &StageResults{Load: "put", Run: crowdedRun("put"), Names: map[string]string{"9e73": "m2"}}
	all := *one
	all.More = []Run{crowdedRun("get"), crowdedRun("kubernetes"), crowdedRun("watch")}
	all.More[2].Writes = &Speed{}
	for _, c := range []struct{ now, before *StageResults }{{one, nil}, {&all, nil}, {&all, &all}} {
		out := c.now.screen(&target{options: &options{}}, c.before)
		if n := headingLines + strings.Count(out, "\n"); n > 45 || strings.Contains(out, "propose-callers") {
			t.Errorf("want at most 45 lines and only full mailboxes, got %d:\n%s", n, out)
		}
		for _, want := range []string{"quorum 75 ms", "other steps", "peer-m2-control m5 0 - 4", "m5 2.5 ms", "Raise it."} {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
				t.Errorf("%q is missing from:\n%s", want, out)
			}
		}
	}
}

func TestTotalsInAPipeArePlainMicroseconds(t *testing.T) {
	r := StageResults{Run: Run{Workload: "put"}}
	r.Run.Rate, r.Run.P50, r.Run.P99, r.Run.P999 = 70, 923, 923000, 2500000
	out := r.screen(&target{options: &options{}}, nil)
	const want = "workload ops/s p50 us p99 us p99.9 us put 70 923 923000 2500000"
	if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
		t.Errorf("want %q in:\n%s", want, out)
	}
}
