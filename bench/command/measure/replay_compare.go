package measure

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice/bench/load/builtin"
	"sluice/bench/report/chart"
	"sluice/bench/report/term"
	"sluice/bench/stats"
	"sluice/internal/text"
)

const (
	// pacedTrials is how often a search runs the recorded speed, so that a comparison knows its noise.
	pacedTrials = 3
	// Two searches differ if their results are further apart than the first factor, or than the second if either was
	// unsteady.
	searchNoise, unsteadySearchNoise = speedResolution * speedResolution, 1.5
)

// Paced is one trial at the recorded speed. Times are in microseconds.
type Paced struct {
	P50, P99, CPU float64
	Failed        int
}

func (t *target) tryRecordedPace(ctx context.Context, w builtin.Workload) (trials []Paced, _ error) {
	for range pacedTrials {
		run, _, err := t.try(ctx, w, 1)
		if err != nil {
			return nil, err
		}
		trials = append(trials, Paced{run.P50, run.P99, run.CPU, run.Failed})
	}
	return trials, nil
}

// searched reports whether the results are those of --speed max. Their last trials have different speeds, so that
// comparing those would mean nothing. r may be nil.
func (r *StageResults) searched() bool {
	return r != nil && r.Run.Replay != nil && r.Run.Replay.Limit > 0
}

// sameSearch reports whether before is a search with the same recording.
func (r *StageResults) sameSearch(before *StageResults) bool {
	return r.searched() && before.searched() && before.Recorded.Equal(r.Recorded)
}

func serverOf(run Run) string { return text.Printable(cmp.Or(run.Server, "this server")) }

// recordedPace compares two searches at the recorded speed. The table has no rows if they cannot be compared.
func (r *StageResults) recordedPace(before *StageResults) (t term.Table, note string) {
	if !r.sameSearch(before) || len(before.Run.Replay.Paced) != pacedTrials {
		return t, ""
	}
	was, is := before.Run.Replay.Paced, r.Run.Replay.Paced
	t = term.Table{Keys: 1, Head: []string{"at the recorded speed", serverOf(before.Run), serverOf(r.Run), "change"}}
	differ := false
	row := func(name string, of func(Paced) float64) {
		a, b := stats.Column(was, of), stats.Column(is, of)
		if min(slices.Min(a), slices.Min(b)) <= 0 { // it is not known
			return
		}
		change := term.Change(stats.Median(a), stats.Median(b))
		if c := newContrast([][]float64{a, b}); c.faster(0, 1) || c.faster(1, 0) {
			differ = true
		} else {
			change = "(" + change + ")"
		}
		t.Rows = append(t.Rows, []string{name, span(stats.Median(a)), span(stats.Median(b)), change})
	}
	row("p50", func(p Paced) float64 { return p.P50 })
	row("p99", func(p Paced) float64 { return p.P99 })
	row("server CPU/op", func(p Paced) float64 { return p.CPU })
	failed := func(trials []Paced) (n int) {
		for _, p := range trials {
			n += p.Failed
		}
		return n
	}
	if a, b := failed(was), failed(is); a+b > 0 {
		t.Rows, differ = append(t.Rows, []string{"failed", strconv.Itoa(a), strconv.Itoa(b), ""}), true
	}
	if !differ {
		return t, "At the recorded speed, there is no difference beyond noise."
	}
	return t, "These are medians of three trials. Changes in parentheses are within the noise."
}

// growth returns the result of a search, or "" if there was none. before may be nil.
func (r *StageResults) growth(before *StageResults) string {
	if !r.searched() {
		return ""
	}
	runs := []Run{r.Run}
	if r.sameSearch(before) && before.Run.Replay.Limit == r.Run.Replay.Limit {
		runs = append(runs, before.Run)
	}
	var grown, missed, sentences []string
	for _, run := range runs {
		switch found := run.Replay; {
		case found.Most == 0:
			missed = append(missed, serverOf(run))
		case found.Ceiling != "":
			grown = append(grown,
				fmt.Sprintf("at least %s times on %s (%s)", chart.Number(found.Most), serverOf(run), found.Ceiling))
		default:
			grown = append(grown, strconv.FormatFloat(found.Most, 'f', -1, 64)+" times on "+serverOf(run))
		}
	}
	limit := span(r.Run.Replay.Limit)
	if grown != nil {
		sentences = append(sentences,
			fmt.Sprintf("With a p99 below %s, this traffic can grow %s.", limit, strings.Join(grown, ", and ")))
	}
	if missed != nil {
		sentences = append(sentences,
			fmt.Sprintf("Even the recorded speed misses a p99 below %s on %s.", limit, text.List(missed)))
	}
	if len(grown) == 2 && withinSearchNoise(runs[0].Replay, runs[1].Replay) {
		sentences = append(sentences, "That is no difference beyond noise.")
	}
	return strings.Join(sentences, " ")
}

func withinSearchNoise(a, b *Replayed) bool {
	noise := searchNoise
	if a.Unsteady || b.Unsteady {
		noise = unsteadySearchNoise
	}
	return a.Ceiling == "" && b.Ceiling == "" && max(a.Most, b.Most) <= noise*min(a.Most, b.Most)
}
