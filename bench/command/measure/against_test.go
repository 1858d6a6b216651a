package measure

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bench/command/flags"
	"sluice/bench/load/builtin"
	"sluice/bench/report/term"
	"sluice/server/report"
)

func TestComparingDifferentLoadsWarns(t *testing.T) {
	const current = "get, 64 clients"
	for earlier, warnings := range map[string]int{current: 0, "put, 64 clients": 2, "get, 1 client": 2} {
		var out strings.Builder
		w := term.NewWriter(&out)
		(&StageResults{Load: current}).printAgainst(w, &StageResults{Load: earlier})
		(&SweepResults{Load: current}).printAgainst(w, &SweepResults{Load: earlier})
		if strings.Count(out.String(), "Warning:") != warnings {
			t.Errorf("against %q: want %d warnings in:\n%s", earlier, warnings, &out)
		}
	}
}

func TestFlagsThatShapeALoadAreInItsDescription(t *testing.T) {
	describe := func(args string) string {
		var o options
		f := flags.New("bench", "")
		finish := o.register(f, "")
		if err := errors.Join(f.Read(strings.Fields("--workload watch "+args), io.Discard), finish(t.Context())); err != nil {
			t.Fatal(err)
		}
		return o.describe()
	}
	for _, name := range []string{"clients", "conns", "size", "keys", "watchers", "members"} {
		if got := describe("--" + name + " 3"); got == describe("") || got == describe("--"+name+" 5") {
			t.Errorf("--%s does not change the description %q", name, got)
		}
	}
}

func TestComparisonNamesBothServersAndComesFirstInTheReport(t *testing.T) {
	before := &StageResults{Load: "put", Run: Run{Workload: "put", Rate: 1, Server: "etcd 3.7.4"}}
	now := &StageResults{Load: "put", Run: Run{Workload: "put", Rate: 2, Server: "sluice-1.2.3"}}
	now.Run.Advice = &report.Advice{Summary: "Raise it."}
	subject := &target{options: &options{workloads: builtin.Workloads()[:1]}}
	if screen := now.screen(subject, before); !strings.Contains(screen, "etcd 3.7.4 (before) to sluice-1.2.3 (now)") {
		t.Errorf("the screen does not name the servers:\n%s", screen)
	}
	path := filepath.Join(t.TempDir(), "report.html")
	if err := now.page(subject, before).Store(path); err != nil {
		t.Fatal(err)
	}
	report, err := os.ReadFile(path)
	for _, later := range []string{"Raise it.", "What was run"} {
		top, _, found := strings.Cut(string(report), later)
		if !found || !strings.Contains(top, "etcd 3.7.4") || !strings.Contains(top, "throughput +100.0 %") {
			t.Errorf("the comparison does not come before %q: %v\n%s", later, err, top)
		}
	}
}

func TestComparisonSaysWhatFailedAndWhatDiffered(t *testing.T) {
	before := &StageResults{
		Load: "put", Run: Run{Workload: "put", Rate: 1, CPU: 100, Failed: 77}, Length: "10s",
		Endpoints: []string{"a:1"}, Settings: map[string]string{"mailbox-propose": "4096", "batch-apply": "1"},
	}
	now := &StageResults{
		Load: "put", Run: Run{Workload: "put", Rate: 2, Restarted: true}, Length: "5s",
		Endpoints: []string{"b:1"}, Settings: map[string]string{"mailbox-propose": "8", "batch-apply": "1"},
	}
	subject := &target{options: &options{workloads: builtin.Workloads()[:1]}}
	path := filepath.Join(t.TempDir(), "report.html")
	if err := now.page(subject, before).Store(path); err != nil {
		t.Fatal(err)
	}
	report, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	headline, _, _ := strings.Cut(string(report), "What was run")
	for _, shown := range []string{now.screen(subject, before), headline} {
		shown = strings.Join(strings.Fields(shown), " ")
		for _, want := range []string{
			"77 before, 0 now", "mailbox-propose (4096 before, 8 now)", "endpoints (a:1 before, b:1 now)",
			"length (10s before, 5s now)", "More throughput is better", "because a member restarted",
		} {
			if !strings.Contains(shown, want) || strings.Contains(shown, "batch-apply") || strings.Contains(shown, "-100") {
				t.Fatalf("want %q, and only what is known to differ, in:\n%s", want, shown)
			}
		}
	}
}
