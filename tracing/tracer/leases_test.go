package tracer

import (
	"context"
	"slices"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
)

func TestVerdictsOnForwardedRenewals(t *testing.T) {
	const ms, leader = int64(time.Millisecond), 2
	quick := tracing.Stamp{In: 5000 * ms, Out: 5001 * ms}
	for want, story := range map[string]Story{
		partForward:  {}, // etcd leads
		blameNetwork: {lease: quick},
		blameLeader:  {lease: quick, Pauses: []tracing.Stamp{{In: 4600 * ms, Out: 4999 * ms}}},
		partExpire:   {lease: tracing.Stamp{In: 5000 * ms, Out: 5400 * ms, Sync: time.Millisecond}},
		partCatchup:  {lease: tracing.Stamp{In: 5000 * ms, Out: 5400 * ms, Sync: 390 * time.Millisecond}},
	} {
		phases := &tracing.Phases{Used: 1}
		phases.Slots[0] = tracing.Phase{Name: partForward, From: 2 * ms, To: 500 * ms, Leader: leader, Lease: 7}
		story.Member = leader
		e := evidence{trip: &tracing.Trip{Arrived: ms, Ended: 501 * ms, Phases: phases}, self: 1, others: []Story{story}}
		if got, _ := e.verdict(way(e.trip, &e.own)); got != (culprit{want, leader}) {
			t.Errorf("got %+v, want %s on the leader", got, want)
		}
	}
}

func TestManyAttemptsKeepTheLongestPhase(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		wait.Advance(time.Second)
		p := new(tracing.Phases)
		trip := &tracing.Trip{Arrived: tracing.Clock(), Phases: p}
		after := func(d time.Duration) (began int64) {
			defer time.Sleep(d)
			return tracing.Clock()
		}
		p.Forwarded(after(time.Minute), 2, 0)
		for range 100 {
			p.AwaitedLeader(after(50 * time.Millisecond))
			p.Forwarded(after(time.Millisecond), 2, 0)
		}
		p.Forwarded(after(time.Millisecond), 3, 7)
		trip.Ended = tracing.Clock()
		e := evidence{trip: trip, self: 1}
		pieces := way(trip, &e.own)
		if got, _ := e.verdict(pieces); got != (culprit{partForward, 2}) || p.LastForward().Leader != 3 {
			t.Errorf("verdict %+v for %+v", got, pieces)
		}
		if pieces[0].from != trip.Arrived || pieces[len(pieces)-1].to != trip.Ended {
			t.Errorf("%+v does not cover the request", pieces)
		}
	})
}

func TestTheLeaderFindsTheRightOneOfSeveralRenewals(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		leases, ctx := tracing.NewTrails(0).Leases, context.Background()
		var ended []int64
		for _, delay := range []time.Duration{0, time.Second, 0} {
			wait.Advance(10 * time.Millisecond)
			leases.Served(ctx, 7, tracing.Clock(), tracing.Clock())
			leases.Served(ctx, 3, tracing.Clock(), tracing.Clock())
			if began := tracing.Clock(); delay > 0 {
				wait.Advance(delay)
				leases.CaughtUp(ctx, 7, began)
			}
			ended = append(ended, tracing.Clock())
		}
		var waits []time.Duration
		for _, at := range ended {
			st := leases.Find(7, at+int64(time.Millisecond))
			waits = append(waits, st.Sync)
			if st.Out != at {
				t.Errorf("found the renewal that ended at %d, want %d", st.Out, at)
			}
		}
		if !slices.Equal(waits, []time.Duration{0, time.Second, 0}) {
			t.Errorf("waits for apply: %v", waits)
		}
	})
}
