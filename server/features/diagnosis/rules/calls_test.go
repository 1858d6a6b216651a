package rules

import (
	"slices"
	"strings"
	"testing"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/internal/gates"
	"sluice/server/report"
	"sluice/stages/propose"
)

func slowCalls(r, latest calls.Record) []condition.Condition {
	return Own{Calls: r, LatestCalls: latest}.calls()
}

func TestOnlyManyVerySlowCallsThatGoOnAreAFinding(t *testing.T) {
	for name, c := range map[string]struct {
		all, slow, mean, age float64
		want                 bool
	}{
		"every write": {100, 20, 0.6, 0, true}, "a few": {9, 9, 4, 0, false}, "a small share": {1000, 99, 4, 0, false},
		"a long link": {100, 100, 0.45, 0, false}, "over": {100, 100, 4, 2, false},
	} {
		g := calls.Group{Label: calls.Label{Outcome: calls.Slow}, Count: c.slow, Seconds: c.slow * c.mean, Age: c.age}
		r := calls.Record{Count: c.all, Groups: []calls.Group{g}}
		if got := slowCalls(r, r); len(got) > 0 {
			t.Errorf("%s in one burst: got %v", name, got)
		}
		g.Count /= 2
		if got := slowCalls(r, calls.Record{Groups: []calls.Group{g}}); (len(got) > 0) != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestRefusedListsNameTheMemoryLimit(t *testing.T) {
	f := &report.Figures{Gates: []report.Gate{
		{Name: "answer-bytes", Refused: 2}, {Name: "max-request-bytes", Refused: 9}, {Name: "share-keys-max", Refused: 9},
	}}
	if got := (Own{Figures: f}).rejections(); len(got) != 1 || !strings.Contains(got[0].Text, "memory-limit") {
		t.Errorf("got %v", got)
	}
}

func TestEveryGateThatRefusesIsInTheTable(t *testing.T) {
	for _, g := range propose.Gates() {
		if !slices.ContainsFunc(gates.Refusals, func(r gates.Refusal) bool { return r.Gate == string(g) }) {
			t.Errorf("add %s to gates.Refusals", g)
		}
	}
}

func TestCallsThatKeepFailingAreAFindingHoweverShortTheyAre(t *testing.T) {
	for name, c := range map[string]struct {
		all, failed, lately, age float64
		want                     bool
	}{
		"every write": {341, 340, 170, 0, true}, "a tenth": {1000, 100, 50, 0, true},
		"a rare client": {4, 4, 2, 2.4, true}, "under a tenth": {1000, 99, 50, 0, false},
		"one small burst, a while ago": {5, 3, 0, 5.5, false},
		"two calls":                    {2, 2, 1, 0, false}, "one burst": {341, 340, 340, 0, false}, "over": {341, 340, 100, 2, false},
	} {
		record := func(failed float64) calls.Record {
			label := calls.Label{Outcome: calls.Failed, Name: "CANCELLED"}
			g := calls.Group{Label: label, Count: failed, Seconds: 0.05 * failed, Age: c.age}
			return calls.Record{Seconds: 10, Count: c.all, Groups: []calls.Group{g}}
		}
		got := slowCalls(record(c.failed), record(c.lately))
		if (len(got) > 0) != c.want || c.want && !strings.Contains(got[0].Text, "fail, mostly with CANCELLED, after 50 ms") {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestManyReadsDoNotHideWritesThatKeepFailing(t *testing.T) {
	record := func(writes float64) calls.Record {
		r := calls.Record{Seconds: 10, Count: 14 * writes, Writes: writes}
		for _, o := range []calls.Outcome{calls.Failed, calls.FailedWrite} {
			r.Groups = append(r.Groups, calls.Group{Label: calls.Label{Outcome: o}, Count: writes})
		}
		return r
	}
	if got := slowCalls(record(50), record(25)); len(got) != 1 || !strings.Contains(got[0].Text, "100 % of the writes") {
		t.Errorf("got %v", got)
	}
}
