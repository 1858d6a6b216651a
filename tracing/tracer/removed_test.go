package tracer

import (
	"slices"
	"testing"
	"time"

	"sluice/tracing"
	"sluice/tracing/metrics"
)

// localMemberAmong returns member 1's view of a cluster with a given leader, in which only members 1 and 2 remain.
func localMemberAmong(leader uint64) *Home {
	return &Home{
		ID: 1, Trails: &tracing.Trails{Entries: &tracing.Entries{}}, Leader: func() uint64 { return leader },
		Members: func() []Fellow { return []Fellow{{ID: 1, Name: "m1"}, {ID: 2, Name: "m2"}} },
	}
}

func TestSeriesAboutRemovedMembersAreBounded(t *testing.T) {
	metrics := metrics.New(false)
	tracer := NewTracer(Config{Name: "m1", Metrics: metrics.Trace})
	for _, leader := range []uint64{2, 0xa, 0xb, 0xc} {
		local := localMemberAmong(leader)
		tracer.home.Store(local)
		r := &request{outlier: true, why: keepSlow, trip: tracing.Trip{
			Method: "/etcdserverpb.KV/Put", Arrived: ms(0), Queued: ms(1), Taken: ms(2), Handed: ms(3), Done: ms(899),
			Ended: ms(900), Unappended: true, Leader: leader,
		}}
		l := lookup{Tracer: tracer, local: local, members: local.Members()}
		l.judge(r, &evidence{trip: &r.trip, self: 1, leader: leader})
		tracer.judgeSamples(t.Context(), map[*request]time.Duration{r: time.Second}, false)
		if want := map[uint64]string{2: "m2", 0xa: "a", 0xb: "b", 0xc: "c"}[leader]; r.where != want {
			t.Errorf("the trace blames %s on %q, want %q", r.blame, r.where, want)
		}
	}
	families, err := metrics.Registry().Gather()
	if err != nil {
		t.Fatal(err)
	}
	blamed := map[string][]string{}
	for _, family := range families {
		for _, series := range family.GetMetric() {
			for _, label := range series.GetLabel() {
				if where := label.GetValue(); label.GetName() == "where" && where != "" && where != "m1" {
					blamed[family.GetName()] = append(blamed[family.GetName()], where)
				}
			}
		}
	}
	for name, want := range map[string][]string{
		"slow_requests": {"b", "c", "m2"}, "slow_request_seconds": {"b", "c", "m2"},
		"request_blame_seconds": {"m2", "unknown"},
	} {
		if got := blamed["sluice_"+name+"_total"]; !slices.Equal(got, want) {
			t.Errorf("%s blames %v, want %v", name, got, want)
		}
	}
}

func TestTracerForgetsRemovedMembers(t *testing.T) {
	tracer, local := NewTracer(Config{}), localMemberAmong(1)
	spared := map[uint64]int64{2: tracing.Clock() + int64(time.Hour), 3: tracing.Clock()}
	l := lookup{Tracer: tracer, local: local, members: local.Members(), spared: spared}
	l.askPeers(t.Context(), 1, nil)
	if len(spared) != 1 || spared[2] == 0 {
		t.Errorf("the spared members are %v, want only 2", spared)
	}

	entries := local.Trails.Entries
	entries.SnapshotSent(2, 7)
	entries.SnapshotSent(3, 8)
	new(spanBuilder).refresh(tracer, local)
	if entries.SkippedBy(2) != 7 || entries.SkippedBy(3) != 0 {
		t.Errorf("the skipped entries end at %d and %d, want 7 and 0", entries.SkippedBy(2), entries.SkippedBy(3))
	}
}
