package tracer

import (
	"fmt"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tracing"
)

// stalled returns a stall with its times in milliseconds.
func stalled(cause string, from, to, lost, longest float64) []stall {
	return []stall{{From: ms(from), To: ms(to), Lost: int64(lost * 1e6), Longest: int64(longest * 1e6), Cause: cause}}
}

func TestStarvationVerdicts(t *testing.T) {
	// Member 1 leads and waits 200 ms for member 2, whose own stamps show nothing slow.
	quorum := func(own, follower, bystander []stall) evidence {
		return evidence{
			own: Story{
				Append: stamp(3, 4), Persist: disk(4, 6, 0.5, 1), Commit: stamp(1, 206), Apply: stamp(207, 208),
				Acks: []tracing.Stamp{from(2, 150, 206)}, stalls: own,
			},
			others: []Story{
				{Member: 2, Append: from(1, 180, 181), Persist: disk(181, 184, 1, 1), Felt: true, stalls: follower},
				{Member: 3, Append: from(1, 300, 301), Felt: true, stalls: bystander},
			},
		}
	}
	forward := func(leader []stall, pauses ...tracing.Stamp) evidence {
		return evidence{
			own: Story{
				Append: from(2, 203, 204), Persist: disk(204, 206, 1, 1), Commit: stamp(1, 205), Apply: stamp(207, 208),
			},
			others: []Story{{Member: 2, Append: stamp(195, 196), Felt: true, Pauses: pauses, stalls: leader}},
		}
	}
	fsync := func(own []stall) evidence {
		return evidence{own: Story{
			Append: stamp(3, 4), Persist: disk(4, 206, 1, 200), Commit: stamp(1, 9), Apply: stamp(207, 208), stalls: own,
		}}
	}
	apply := func(own []stall) evidence {
		return evidence{own: Story{
			Append: stamp(3, 4), Persist: disk(4, 6, 1, 1), Commit: stamp(1, 7), Apply: stamp(8, 208), stalls: own,
		}}
	}
	heavy, light := stalled(VerdictCPU, 0, 200, 170, 20), stalled(VerdictCPU, 0, 200, 60, 10)
	stopped := fsync(light)
	stopped.own.Pauses = []tracing.Stamp{stamp(8, 204)}
	skewed := quorum(nil, stalled(VerdictCPU, -200, 200, 340, 20), nil)
	skewed.wall = -int64(time.Hour)
	for name, c := range map[string]struct {
		e    evidence
		want culprit
	}{
		"nobody starved":             {quorum(nil, nil, nil), culprit{blameNetwork, 2}},
		"slightly starved":           {quorum(light, nil, nil), culprit{blameNetwork, 2}},
		"starved here":               {quorum(heavy, nil, nil), culprit{VerdictCPU, 1}},
		"starved follower":           {quorum(light, heavy, nil), culprit{VerdictCPU, 2}},
		"both ends add up":           {quorum(light, stalled(VerdictCPU, 0, 200, 70, 9), nil), culprit{VerdictCPU, 2}},
		"lost packet on busy cores":  {quorum(nil, stalled(VerdictCPU, 0, 200, 120, 5), nil), culprit{blameNetwork, 2}},
		"saturated by short waits":   {quorum(nil, stalled(VerdictCPU, 0, 200, 190, 5), nil), culprit{VerdictCPU, 2}},
		"starved outside the quorum": {quorum(nil, nil, heavy), culprit{blameNetwork, 2}},
		"starved before the request": {quorum(nil, stalled(VerdictCPU, -300, 0, 300, 90), nil), culprit{blameNetwork, 2}},
		"clocks an hour apart":       {skewed, culprit{VerdictCPU, 2}},
		"collecting follower":        {quorum(nil, stalled(VerdictGC, 0, 200, 120, 9), nil), culprit{VerdictGC, 2}},
		"unknown cause from a peer":  {quorum(nil, stalled("new", 0, 200, 120, 20), nil), culprit{VerdictCPU, 2}},
		"stopped leader":             {forward(nil, stamp(0, 194)), culprit{blameLeader, 2}},
		"throttled leader": {
			forward(stalled(VerdictThrottled, 0, 194, 190, 190), stamp(0, 194)), culprit{VerdictThrottled, 2},
		},
		"slow disk on a busy member": {fsync(heavy), culprit{partFsync, 1}},
		"stopped during an fsync":    {stopped, culprit{blameLeader, 1}},
		"late wake-up after fsync":   {fsync(stalled(VerdictCPU, 0, 200, 190, 170)), culprit{VerdictCPU, 1}},
		"expensive apply":            {apply(stalled(VerdictCPU, 0, 200, 110, 9)), culprit{partApply, 1}},
		"starved apply":              {apply(heavy), culprit{VerdictCPU, 1}},
	} {
		trip := put(209, 210)
		c.e.trip, c.e.self, c.e.own.Member, c.e.beat = &trip, 1, 1, 100*time.Millisecond
		if got, _ := c.e.verdict(way(&trip, &c.e.own)); got != c.want {
			t.Errorf("%s: blamed %v, want %v", name, got, c.want)
		}
	}
}

func TestStoppedProcessIsNotStarved(t *testing.T) {
	if s, ok := newStall(CPU{Wall: time.Second, Used: time.Millisecond, Procs: 2}, ms(0), time.Second); ok {
		t.Errorf("a late tick without CPU pressure gave %+v", s)
	}
}

func TestManyShortWaitsDoNotExplainAPause(t *testing.T) {
	const ms = time.Millisecond
	interval := CPU{Wall: 850 * ms, RunQueue: 800 * ms}
	if got := waitsAroundPause(interval, 800*ms, 80*ms); 2*got >= 800*ms {
		t.Errorf("ten threads that waited 80 ms each explain %v of the pause", got)
	}
	if got := waitsAroundPause(interval, 800*ms, 400*ms); got != interval.RunQueue {
		t.Errorf("two threads that waited in turn explain only %v of the pause", got)
	}
}

// Otherwise the waits of several seconds are found at once after a pause, and seem to explain it.
func TestLightLoadKeepsTheThreadsCountersFresh(t *testing.T) {
	m := &CPUMeter{previous: CPU{Wall: 900 * time.Millisecond, Used: 90 * time.Millisecond}}
	if !m.kernelDue(CPU{Wall: time.Second, Used: 100 * time.Millisecond}) {
		t.Error("after a second at 10 % of a core, the counters are not read")
	}
}

func TestPeerReportsItsStarvation(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const took = 150 * time.Millisecond
		cluster := newMembers(t, nil)
		cluster.run(func() {
			trip := cluster.write(7, took)
			cluster.tracers[leading-1].stalls.stalls = []stall{
				{From: trip.Arrived, To: trip.Ended, Lost: int64(took), Cause: VerdictThrottled},
			}
			for _, tracer := range cluster.tracers {
				tracer.pulse.beat(tracing.Clock())
			}
			cluster.tracers[0].Finish(&trip)
			time.Sleep(time.Second)
		})
		if got := cluster.tracers[0].Slow(); len(got) != 1 || got[0].Blame != VerdictThrottled || got[0].Where != "m2" {
			t.Errorf("got %+v, want m2 throttled", got)
		}
	})
}

func TestSlowReadNamesTheStarvedFollower(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		cluster := newMembers(t, nil)
		leader := cluster.tracers[leading-1]
		cluster.run(func() {
			began := tracing.Clock()
			time.Sleep(200 * time.Millisecond)
			now := tracing.Clock()
			cluster.trails[leading-1].Round.Record(tracing.Stamp{First: 4, Last: 4, In: began, Out: now})
			cluster.tracers[2].stalls.stalls = []stall{{From: began, To: now, Lost: now - began, Cause: VerdictCPU}}
			leader.Finish(&tracing.Trip{Arrived: began, Joined: began, Confirmed: now, Published: now, Ended: now, Round: 4})
			time.Sleep(time.Second)
		})
		if got := leader.Slow(); len(got) != 1 || got[0].Blame != VerdictCPU || got[0].Where != "m3" {
			t.Errorf("got %+v, want the CPU of m3", got)
		}
	})
}

func TestStallsAreOptionalInThePeerExchange(t *testing.T) {
	cluster := newMembers(t, nil)
	trip := cluster.write(7, time.Second)
	peer := cluster.tracers[1]
	peer.stalls.stalls = []stall{{From: trip.Arrived, To: trip.Ended, Lost: 5, Cause: VerdictCPU}}
	for extra, want := range map[string]int{"": 0, `,"took":1000000000`: 1} {
		body, err := peer.Answer(fmt.Appendf(nil, `{"v":1,"compact":1,"from":1,"ask":[{"t":3,"i":7%s}]}`, extra))
		if err != nil {
			t.Fatal(err)
		}
		if stories, err := decodeAnswers(body, 1); err != nil || len(stories.List[0].story().stalls) != want {
			t.Errorf("query with %q: got %s and %v, want %d stalls", extra, body, err, want)
		}
	}
}

func TestPasswordVerdict(t *testing.T) {
	login := tracing.Trip{
		Arrived: ms(0), Joined: ms(1), Confirmed: ms(2), Published: ms(2), Hashing: ms(3), Hashed: ms(203), Ended: ms(204),
	}
	password := culprit{VerdictPassword, 1}
	check(t, evidence{self: 1}, login, "receive 1 barrier 1 receive 1 password 200 reply 1", password)

	add := tracing.Trip{
		Arrived: ms(0), Hashing: ms(1), Hashed: ms(201), Queued: ms(201), Taken: ms(202), Handed: ms(203), Done: ms(204),
		Ended: ms(205),
	}
	check(t, evidence{self: 1}, add, "receive 1 password 200 queue 1 propose 1 consensus 1 reply 1", password)
}
