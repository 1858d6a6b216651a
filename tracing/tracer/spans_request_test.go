package tracer

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"sluice/tracing"
)

func TestEverySpanHasTheTraceStateInWholeEntries(t *testing.T) {
	long := "=" + strings.Repeat("x", 250)
	for header, want := range map[string]string{
		"ot=th:c,vendor=1": "ot=th:c,vendor=1",
		"a" + long + ",b" + long + ",c" + long + ",ot=th:c": "a" + long + ",ot=th:c",
	} {
		trip := put(9, 10)
		trip.State = header
		for _, s := range build(trip, Story{}, tracing.NewTrails(0)).spans {
			if s.State != want {
				t.Errorf("%s has the state %q, want %q", s.Name, s.State, want)
			}
		}
	}
}

func TestARefusalSaysWhyAndIsNotUnfinished(t *testing.T) {
	for took, want := range map[time.Duration]bool{80 * time.Microsecond: false, 7 * time.Second: true} {
		trip := tracing.Trip{Arrived: 1, Ended: int64(took), Code: uint32(codes.Unavailable), Error: "etcdserver: no leader"}
		b := build(trip, Story{}, tracing.NewTrails(0))
		got := slices.ContainsFunc(b.attrs, func(a tracing.Attr) bool { return a.Key == attrUnfinished })
		if got != want || b.spans[0].Failed != trip.Error {
			t.Errorf("after %v: unfinished %t, status %q", took, got, b.spans[0].Failed)
		}
	}
}

func TestASlowLoginHasNoHeartbeatWithoutAParent(t *testing.T) {
	b := &spanBuilder{t: NewTracer(Config{}), local: &Home{ID: 1, Trails: tracing.NewTrails(0)}}
	b.local.Trails.Heartbeat.Record(tracing.Stamp{Term: 3, First: 5, Last: 5, In: 2, Out: 3})
	for index, want := range []string{spanHeartbeat, spanRound} {
		trip := tracing.Trip{Asked: 1, Confirmed: 4, Round: 1, Index: uint64(index)}
		b.round(&request{trip: trip, leader: 2, round: tracing.Stamp{Term: 3, Heartbeat: 5}}, [8]byte{1})
		if got := b.newest().Name; got != want {
			t.Errorf("with the log index %d, the last span is %s, want %s", index, got, want)
		}
	}
}
