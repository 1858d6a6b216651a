package faults

import (
	"slices"
	"testing"
	"time"
)

func TestAuditCountsLostRepeatedAndLatePuts(t *testing.T) {
	calls := []call{
		{key: "once"}, {key: "lost"}, {key: "twice"}, {},
		{key: "refused", failed: true}, {key: "late", failed: true}, {key: "late twice", failed: true},
	}
	got := auditPuts(calls, map[string]int64{"once": 1, "twice": 2, "late": 1, "late twice": 2})
	want := audit{lost: 1, appliedTwice: 2, failedButApplied: 2}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestCallsCountIfTheyEndAfterTheFaultBegins(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	var r Result
	r.addCalls(viaAll, []call{
		{key: "before", due: at(8), ended: at(9)},
		{key: "in flight", due: at(9), ended: at(11)},
		{key: "failed", due: at(12), ended: at(12), failed: true},
		{due: at(12), ended: at(17), failed: true},
		{due: at(17), ended: at(18)},
		{key: "after", due: at(20), ended: at(21)},
	}, window{start: at(10), repaired: at(20), end: at(22)})
	e := r.paths[viaAll]
	if e.failed != 2 || e.gap != 10*time.Second || r.acknowledged != 1 {
		t.Errorf("%d failed, a gap of %v and %d acknowledged; want 2, 10s and 1", e.failed, e.gap, r.acknowledged)
	}
	if !slices.Equal(e.latencies, []time.Duration{2 * time.Second, callTimeout, time.Second}) {
		t.Errorf("latencies: %v", e.latencies)
	}
}

func TestGapLastsToTheEndIfNoPutSucceeds(t *testing.T) {
	var r Result
	r.addCalls(viaFaulty, nil, window{start: time.Unix(10, 0), end: time.Unix(22, 0)})
	if r.paths[viaFaulty].gap != 12*time.Second {
		t.Errorf("got %v, want 12s", r.paths[viaFaulty].gap)
	}
}
