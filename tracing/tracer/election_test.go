package tracer

import (
	"reflect"
	"testing"
	"time"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/tests/testkit/bubble"
	"sluice/tracing"
)

// standing is a leader that a member knows from some seconds before the test's end.
type standing struct {
	ago    float64
	leader uint64
}

func trailsOf(now int64, standings ...standing) *tracing.Trails {
	trails := tracing.NewTrails(0)
	for _, s := range standings {
		trails.Leader.Record(tracing.Stamp{First: 1, Last: 1, Peer: s.leader, Out: now - int64(s.ago*float64(time.Second))})
	}
	return trails
}

func TestRequestIsLeaderlessIfItSpansAChangeOrBeginsWithoutALeader(t *testing.T) {
	trails := trailsOf(ms(100_000), standing{90, 1}, standing{50, 0}, standing{40, 2})
	for seconds, want := range map[[2]float64]bool{
		{1, 2}: false, {20, 49}: false, {49, 51}: true, {52, 55}: true, {59, 61}: true, {45, 65}: true, {61, 70}: false,
	} {
		if got := wasLeaderless(trails, ms(1000*seconds[0]), ms(1000*seconds[1])); got != want {
			t.Errorf("from %v s to %v s: got %t", seconds[0], seconds[1], got)
		}
	}
}

func TestElectionIsBlamedForTheStepsThatNeedALeader(t *testing.T) {
	queued := tracing.Trip{Arrived: ms(0), Queued: ms(1), Ended: ms(900)}
	slowSync := Story{Append: stamp(3, 4), Persist: disk(4, 206, 1, 200), Commit: stamp(1, 9), Apply: stamp(207, 208)}
	read := tracing.Trip{Arrived: ms(0), Joined: ms(1), Confirmed: ms(2), Published: ms(208), Read: ms(209), Ended: ms(210)}
	for name, c := range map[string]struct {
		trip tracing.Trip
		e    evidence
		want string
	}{
		"queued write":            {queued, evidence{leaderless: true}, cause.Leader},
		"the same with a leader":  {queued, evidence{}, cause.Setting},
		"large read":              {tracing.Trip{Arrived: ms(0), Read: ms(200), Ended: ms(201)}, evidence{leaderless: true}, cause.CPU},
		"read behind a slow sync": {read, evidence{leaderless: true, catch: slowSync}, cause.Disk},
		"lost timestamps":         {put(209, 210), evidence{}, cause.Unknown},
	} {
		c.e.trip, c.e.self = &c.trip, 1
		if got := c.e.causeOf(c.e.verdict(way(&c.trip, &c.e.own))); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestLastElectionNamesBothLeaders(t *testing.T) {
	for name, c := range map[string]struct {
		standings []standing
		want      calls.Election
	}{
		"election": {
			[]standing{{500, 1}, {13, 0}, {12, 0}, {11, 2}}, calls.Election{From: "m1", To: "m2", Seconds: 2, Age: 11, Changes: 1},
		},
		"two transfers": {
			[]standing{{70, 2}, {30, 1}, {5, 2}},
			calls.Election{From: "m1", To: "m2", Age: 5, Changes: 2, Earlier: []string{"m2"}},
		},
		"long outage": {
			[]standing{{500, 1}, {300, 0}, {200, 0}, {5, 2}},
			calls.Election{From: "m1", To: "m2", Seconds: 295, Age: 5, Changes: 1},
		},
		"lost contact": {[]standing{{500, 2}, {9, 0}, {5, 2}}, calls.Election{From: "m2", To: "m2", Seconds: 4, Age: 5}},
		"start":        {[]standing{{6, 0}, {5, 2}}, calls.Election{To: "m2", Seconds: 1, Age: 5}},
		"long ago":     {[]standing{{500, 1}, {61, 2}}, calls.Election{}},
	} {
		bubble.Test(t, func(t *testing.T) {
			tracer := NewTracer(Config{Name: "m1"})
			members := func() []Fellow { return []Fellow{{ID: 1, Name: "m1"}, {ID: 2, Name: "m2"}} }
			tracer.Settle(Home{ID: 1, Trails: trailsOf(tracing.Clock(), c.standings...), Members: members})
			if got := tracer.LastElection(); !reflect.DeepEqual(got, c.want) {
				t.Errorf("%s: got %+v, want %+v", name, got, c.want)
			}
		})
	}
}
