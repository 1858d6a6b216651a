package tracer

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"sluice/internal/cause"
	"sluice/tests/testkit/trials"
	"sluice/tracing/internal/dump"
)

var rewrite = flag.Bool("rewrite", false, "update testdata/answers.txt")

// A line has the seed, and for each request the verdict, its member's ID, its share of the time and its cause. A cause
// that the trial did not contain ends with an exclamation mark.
func TestRecordedRequestsKeepTheirVerdicts(t *testing.T) {
	var lines []string
	var all, wrong int
	for _, trial := range trials.Recorded(t) {
		line := fmt.Sprint(trial.Seed, ":")
		for _, recorded := range trial.Requests {
			var e evidence
			if err := dump.Load(recorded, &e); err != nil {
				t.Fatal(err)
			}
			verdict, costs := e.verdict(way(e.trip, &e.own))
			kind := e.causeOf(verdict, costs)
			share := 100 * int64(costs[verdict]) / (e.trip.Ended - e.trip.Arrived)
			line += fmt.Sprintf(" %s/%x/%d%%/%s", verdict.word, verdict.where>>56, share, kind)
			all++
			if kind != cause.Unknown && !slices.ContainsFunc(trial.Causes, func(c trials.Cause) bool { return c.Name == kind }) {
				line += "!"
				wrong++
			}
		}
		lines = append(lines, line)
	}
	// The trials share their cores, so some requests do have another cause.
	t.Logf("%d of %d requests have another cause than their trial", wrong, all)
	if 10*wrong > all {
		t.Error("that is more than a tenth")
	}
	trials.CheckAnswers(t, lines, *rewrite)
}
