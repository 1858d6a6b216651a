package measure

import (
	"context"
	"errors"
	"strings"
	"testing"

	"sluice/bench/report/term"
	"sluice/runtime/settings"
)

// scripted is a subject whose n-th run has a throughput of 100 n. It calls before at the start of each.
type scripted struct {
	temporary
	before func(n int)
	runs   int
	closed bool
}

func (s *scripted) run(context.Context, []settings.Change, uint64) (Run, error) {
	s.runs++
	s.before(s.runs)
	return Run{Rate: float64(100 * s.runs), P50: 2000, P99: 9000}, nil
}

func (s *scripted) close(context.Context) error {
	s.closed = true
	return nil
}

// sweepUntil runs two rounds of two points, and is interrupted in the given run. It returns the standard output.
func sweepUntil(t *testing.T, interrupted int) (string, error) {
	t.Helper()
	o, err := parse("-vary flight-bytes=1KiB,512KiB -rounds 2")
	if err != nil {
		t.Fatal(err)
	}
	var stdout, stderr strings.Builder
	o.Stderr = &stderr
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := &scripted{temporary: temporary{o}, before: func(n int) {
		if got := strings.Count(stderr.String(), " ops/s, p50 "); got != n-1 {
			t.Errorf("%d results are printed before run %d:\n%s", got, n, &stderr)
		}
		if n == interrupted {
			cancel()
		}
	}}
	err = o.sweep(ctx, s, &SweepResults{Load: "puts", Axes: o.axes, Points: grid(o.axes)}, nil, term.NewWriter(&stdout))
	if !s.closed {
		t.Error("the subject is not closed")
	}
	const first = "round 1 of 2: flight-bytes=1KiB: throughput 100 ops/s, p50 2 ms, p99 9 ms\n"
	if s.runs > 1 && !strings.Contains(stderr.String(), first) {
		t.Errorf("want %q in\n%s", first, &stderr)
	}
	return strings.Join(strings.Fields(stdout.String()), " "), err
}

func TestSweepPrintsEachRunApartFromItsTable(t *testing.T) {
	out, err := sweepUntil(t, 0)
	const want = "puts; medians of 2 runs flight-bytes ops/s min-max change p50 ms p99 ms CPU us/op fsyncs/op 1KiB 250 "
	if err != nil || !strings.HasPrefix(out, want) || !strings.Contains(out, "Result: ") {
		t.Errorf("error %v, output %s", err, out)
	}
}

func TestInterruptedSweepPrintsItsTableButNoResult(t *testing.T) {
	const head = " runs flight-bytes ops/s min-max runs p50 ms p99 ms CPU us/op fsyncs/op 1KiB 100 100-100 1 2 9 0 0 "
	for interrupted, want := range map[int]string{
		1: "",
		2: "puts; unfinished, with 1 of 4" + head + "512KiB default not run",
		4: "puts; unfinished, with 3 of 4" + head + "512KiB default 250 200-300 2 2 9 0 0",
	} {
		if out, err := sweepUntil(t, interrupted); out != want || !errors.Is(err, context.Canceled) {
			t.Errorf("interrupted in run %d: error %v\n got %s\nwant %s", interrupted, err, out, want)
		}
	}
}
