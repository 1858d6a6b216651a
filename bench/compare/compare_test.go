package compare

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/bench/command/host"
	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/bench/report/saved"
	"sluice/bench/stats"
)

var errBroken = errors.New("broken")

// compareRows runs rows that need no members on two servers, and returns the output with single spaces.
func compareRows(ctx context.Context, args string, rows ...Row) (string, error) {
	var out strings.Builder
	err := Suite{Script: func(c *Comparison) {
		c.Parse()
		for _, row := range rows {
			row.Servers = []launch.Server{{Name: Sluice}, {Name: Etcd}}
			c.Compare(row)
		}
	}}.Run(ctx, host.Host{Stdout: &out, Stderr: io.Discard}, strings.Fields(args))
	return strings.Join(strings.Fields(out.String()), " "), err
}

func wantOutput(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestAFailureEndsAllGoroutinesBeforeTheCleanups(t *testing.T) {
	var steps []string
	note := func(step string) func() error {
		return func() error { steps = append(steps, step); return nil }
	}
	err := Play(t.Context(), func(s *Script) {
		s.Cleanup(note("first cleanup"))
		s.Cleanup(note("second cleanup"))
		s.Go(func() {
			<-s.Done()
			s.Check(errors.Join(note("background")(), errors.New("a consequence")))
		})
		s.Parallel(2, 2, func(int) { s.Check(errBroken) })
		t.Error("the script has continued")
	})
	if fmt.Sprint(err) != "broken" || !slices.Equal(steps, []string{"background", "second cleanup", "first cleanup"}) {
		t.Errorf("got %v after %q", err, steps)
	}
}

func TestAnErrorAfterTheLastStepIsNoFailure(t *testing.T) {
	err := Play(t.Context(), func(s *Script) {
		s.Go(func() {
			<-s.Done()
			s.Check(s.Err())
		})
	})
	if err != nil {
		t.Error(err)
	}
}

func TestServersAlternateAfterTheRunsThatDoNotCount(t *testing.T) {
	var order []string
	note := func(t *Trial) { order = append(order, fmt.Sprint(t.Server.Name, " ", t.Pair)) }
	_, err := compareRows(t.Context(), "--pairs 2", Row{Script: note, Calibrate: note, Warm: true})
	want := []string{"etcd -1", "Sluice -1", "etcd -1", "Sluice 0", "etcd 0", "etcd 1", "Sluice 1"}
	if err != nil || !slices.Equal(order, want) {
		t.Errorf("got %q, %v; want %q", order, err, want)
	}
}

func TestFiguresAreMediansUnlessTheyArePooled(t *testing.T) {
	file := filepath.Join(t.TempDir(), "results.json")
	out, err := compareRows(t.Context(), "--pairs 3 --json "+file, Row{Name: "row", Script: func(t *Trial) {
		v := map[string][]float64{Sluice: {1, 9, 2}, Etcd: {8, 9, 4}}[t.Server.Name][t.Pair]
		t.Add("median", v)
		t.AddPooled("lowest", v, slices.Min)
		t.AddCount("failed", map[string]int{Etcd: 23141}[t.Server.Name])
	}})
	wantOutput(t, out, "row measure Sluice etcd Sluice / etcd "+
		"median 2 8 0.50 (0.12-1.00) lowest 1 4 0.25 failed 0 69423 -")
	results, readErr := saved.Read[Results](file)
	if err != nil || readErr != nil || len(results.Runs) != 6 || results.Rows[1].Figures[2].Value != 69423 {
		t.Errorf("saved %+v: %v, %v", results, err, readErr)
	}
}

// A median over the pairs would hide the one bad run.
func TestOneBadRunDecidesAPooledPercentile(t *testing.T) {
	out, _ := compareRows(t.Context(), "--pairs 20", Row{Name: "row", Script: func(t *Trial) {
		var calls stats.Histogram
		if t.Server.Name == Etcd || t.Pair == 0 {
			calls.Record(50e6)
		} else {
			calls.Record(5e6)
		}
		t.AddQuantile("p99", &calls, 0.99)
	}})
	wantOutput(t, out, "row measure Sluice etcd Sluice / etcd p99 50 50 1.00 (0.10-1.00)")
}

// failingOnSluice returns a row that adds a figure, and then fails on Sluice.
func failingOnSluice(name string, err error) Row {
	return Row{Name: name, Script: func(t *Trial) {
		t.Add("s", 1)
		if t.Server.Name == Sluice {
			t.Check(err)
		}
	}}
}

func TestAFailedRunEndsItsRowAndFailsTheCommand(t *testing.T) {
	stepwise := failingOnSluice("b", errBroken)
	stepwise.Stepwise = true
	out, err := compareRows(t.Context(), "--pairs 3", failingOnSluice("a", errBroken), stepwise)
	wantOutput(t, out, "a measure etcd s 1 unfinished after 2 runs: Sluice: broken "+
		"b measure Sluice etcd Sluice / etcd s 1 1 1.00 unfinished after 2 runs: Sluice: broken")
	if err == nil || err.Error() != "a: Sluice: broken\nb: Sluice: broken" {
		t.Errorf("got %v", err)
	}
}

func TestARowThatTheMachineCannotRunIsSkipped(t *testing.T) {
	out, err := compareRows(t.Context(), "", failingOnSluice("a", process.ErrCannotDelay))
	if err != nil || !strings.Contains(out, "skipped: Sluice: syncs cannot") {
		t.Errorf("got %v after %s", err, out)
	}
}

func TestAnInterruptPrintsTheRunsSoFar(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	row := Row{Name: "row", Script: func(t *Trial) {
		if t.Server.Name == Etcd {
			interrupt()
		}
		t.Add("s", 1)
	}}
	out, err := compareRows(ctx, "--pairs 3", row, row)
	wantOutput(t, out, "row measure Sluice s 1 unfinished after 2 runs: context canceled")
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
