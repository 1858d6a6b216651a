package tracer

import (
	"testing"
	"time"

	"sluice/internal/cause"
	"sluice/internal/loads"
	"sluice/tracing"
)

// This file states the reasons for the clauses that no recorded request depends on.

// verdictCase changes a write for which member 1 leads, and waits 200 ms for the link to member 2.
type verdictCase struct {
	change func(e *evidence)
	want   culprit
}

func checkVerdicts(t *testing.T, cases map[string]verdictCase) {
	t.Helper()
	for name, c := range cases {
		e := evidence{
			trip: new(put(209, 210)), self: 1, leader: 1, beat: 50 * time.Millisecond,
			own: Story{
				Member: 1, Append: stamp(3, 4), Persist: disk(4, 6, 0.5, 1), Commit: stamp(1, 206), Apply: stamp(207, 208),
				Acks: []tracing.Stamp{from(2, 150, 206)},
			},
			others: []Story{{Member: 2, Append: from(1, 100, 101), Persist: disk(101, 104, 1, 1), Felt: true}},
		}
		c.change(&e)
		if got, _ := e.verdict(way(e.trip, &e.own)); got != c.want {
			t.Errorf("%s: blamed %v, want %v", name, got, c.want)
		}
	}
}

func also(changes ...func(*evidence)) func(*evidence) {
	return func(e *evidence) {
		for _, change := range changes {
			change(e)
		}
	}
}

// follows makes member 2 the leader, which commits as late.
func follows(e *evidence) {
	e.leader, e.own.Append, e.own.Acks = 2, from(2, 4, 5), nil
	e.others[0] = Story{Member: 2, Append: stamp(3, 4), Persist: disk(4, 204, 1, 195), Commit: stamp(1, 205), Felt: true}
}

func forwardedLate(e *evidence) {
	e.leader, e.own = 2, Story{
		Member: 1, Append: from(2, 203, 204), Persist: disk(204, 206, 1, 1), Commit: stamp(1, 205), Apply: stamp(207, 208),
	}
	e.others[0] = Story{Member: 2, Append: stamp(100, 101), Felt: true}
}

// spends makes this member's write or sync take the 200 ms.
func spends(write, sync float64) func(*evidence) {
	return func(e *evidence) { e.own.Persist, e.own.Commit = disk(4, 206, write, sync), stamp(1, 9) }
}

// reads makes the request a read, whose barrier ends at confirmed and whose view is ready after 208 ms.
func reads(confirmed float64) func(*evidence) {
	return func(e *evidence) {
		e.trip = &tracing.Trip{
			Arrived: ms(0), Joined: ms(1), Confirmed: ms(confirmed), Published: ms(208), Read: ms(209), Ended: ms(210),
		}
		e.own.Round = stamp(1, confirmed)
	}
}

func starves(stalls []stall) func(*evidence) { return func(e *evidence) { e.own.stalls = stalls } }

func TestVerdictFindsTheMemberThatCompletedTheQuorum(t *testing.T) {
	uncommitted := func(e *evidence) { e.own.Commit.Last = 0 }
	unasked := func(silentFrom float64) func(*evidence) {
		return func(e *evidence) { e.others, e.own.Acks = nil, []tracing.Stamp{from(2, silentFrom, 206)} }
	}
	syncing := func(e *evidence) { e.others[0].Persist = tracing.Stamp{} }
	checkVerdicts(t, map[string]verdictCase{
		"last of two acknowledgements": {func(e *evidence) {
			e.own.Acks = append([]tracing.Stamp{from(3, 5, 10)}, e.own.Acks...)
		}, culprit{blameNetwork, 2}},
		"leader's disk without acknowledgements": {follows, culprit{partFsync, 2}},
		"leader of an earlier term": {also(follows, func(e *evidence) { e.others[0].Append.Term = 1 }),
			culprit{partQuorum, 2}},
		"uncommitted while a follower syncs": {also(uncommitted, syncing), culprit{partFsync, 2}},
		"committed without its stamp":        {syncing, culprit{partQuorum, 2}},
		"uncommitted and not delivered": {also(uncommitted, syncing, func(e *evidence) { e.others[0].Append = tracing.Stamp{} }),
			culprit{partQuorum, 2}},
		"silent throughout": {unasked(5), culprit{blameFollower, 2}},
		"silent for a small part": {also(unasked(140), func(e *evidence) { e.beat = time.Millisecond }),
			culprit{partQuorum, 2}},
		"silent between two heartbeats": {also(unasked(5), func(e *evidence) { e.beat = time.Second }),
			culprit{partQuorum, 2}},
		"write behind a job": {also(spends(200, 1), func(e *evidence) { e.own.job = "backup" }), culprit{"backup", 1}},
	})
}

func TestVerdictOfAReadNeedsTheStampsThatItCompares(t *testing.T) {
	voters := func(peers int) func(*evidence) { return func(e *evidence) { e.peers = peers } }
	catching := func(s Story) func(*evidence) { return also(reads(2), func(e *evidence) { e.catch = s }) }
	slowSync := disk(4, 206, 1, 200)
	checkVerdicts(t, map[string]verdictCase{
		"leader without the round": {also(follows, reads(207)), culprit{partBarrier, 2}},
		"a quorum was running":     {also(reads(207), voters(2)), culprit{blameNetwork, 1}},
		"too few have responded":   {also(reads(207), voters(4)), culprit{partQuorum, 1}},
		"paused follower beside etcd": {also(reads(207), voters(2), func(e *evidence) {
			e.others[0].Pauses, e.foreign = []tracing.Stamp{stamp(60, 207)}, []uint64{3, 4}
		}), culprit{blameFollower, 2}},
		"slow disk that the read did not wait for": {also(reads(2), func(e *evidence) {
			e.own.floors = &floors{Sync: int64(100 * time.Millisecond)}
		}), culprit{partCatchup, 1}},
		"entry without its append":  {catching(Story{Persist: slowSync, Apply: stamp(207, 208)}), culprit{partCatchup, 1}},
		"entry that is not applied": {catching(Story{Append: stamp(3, 4), Persist: slowSync}), culprit{partCatchup, 1}},
	})
}

func TestFollowerThatItsLeaderHoldsBackBlamesItsOwnDisk(t *testing.T) {
	held := func(e *evidence) { e.heldBack = []gateInterval{{ms(0), ms(210)}} }
	own := culprit{partFsync, 1}
	checkVerdicts(t, map[string]verdictCase{
		"forward":  {also(forwardedLate, held), own},
		"quorum":   {also(follows, held), own},
		"catch-up": {also(reads(2), held), own},
		"read that is given up": {also(follows, held, func(e *evidence) {
			e.trip = &tracing.Trip{Arrived: ms(0), Joined: ms(1), Ended: ms(210), Code: 1}
		}), own},
		"confirmed read": {also(follows, reads(207), held), culprit{partBarrier, 2}},
		"write that is given up in the queue": {also(held, func(e *evidence) {
			e.trip = &tracing.Trip{Arrived: ms(0), Queued: ms(1), Ended: ms(210), Code: 1}
		}), culprit{partQueue, 1}},
		"renewal": {also(held, renews(tracing.Stamp{})), culprit{partForward, 2}},
	})
}

func TestLackOfCPUTimeExplainsOnlyWhatItCan(t *testing.T) {
	resumed := func(e *evidence) { e.own.Pauses = []tracing.Stamp{stamp(-900, -2)} }
	afterwards := stalled(VerdictCPU, 205, 805, 590, 400)
	queued := func(e *evidence) {
		e.trip = &tracing.Trip{Arrived: ms(0), Queued: ms(1), Taken: ms(209), Ended: ms(210)}
	}
	unasked := func(e *evidence) { e.others = nil }
	starvedPeer := func(e *evidence) { e.starved = map[uint64]starvedPeer{2: {culprit: culprit{VerdictCPU, 2}}} }
	writeFloor := func(e *evidence) { e.own.floors = &floors{Sync: int64(150 * time.Millisecond)} }
	checkVerdicts(t, map[string]verdictCase{
		"link after a pause": {resumed, culprit{blameLeader, 1}},
		"step after a pause": {also(resumed, unasked), culprit{blameLeader, 1}},
		"after starvation that looks like a pause": {also(resumed, starves(stalled(VerdictCPU, -900, -2, 890, 20))),
			culprit{blameNetwork, 2}},
		"pause with a little throttling": {func(e *evidence) {
			e.others[0].Pauses, e.others[0].stalls = []tracing.Stamp{stamp(0, 205)}, stalled(VerdictThrottled, 0, 205, 30, 30)
		}, culprit{blameFollower, 2}},
		"silent peer that was starved": {also(starvedPeer, unasked), culprit{VerdictCPU, 2}},
		"the same once it responds":    {starvedPeer, culprit{blameNetwork, 2}},
		"sync without a usual time":    {also(spends(1, 200), starves(stalled(VerdictCPU, 0, 206, 190, 80))), culprit{partFsync, 1}},
		"write that is always slow": {also(spends(200, 1), writeFloor, starves(stalled(VerdictCPU, 0, 206, 190, 30)),
			func(e *evidence) { e.own.Pauses = []tracing.Stamp{stamp(0, 206)} }), culprit{partWrite, 1}},
		"slow disk and one long wait": {also(spends(1, 200), writeFloor, func(e *evidence) {
			e.own.stalls, e.own.Pauses = stalled(VerdictCPU, 0, 206, 160, 160), []tracing.Stamp{stamp(0, 206)}
		}), culprit{partFsync, 1}},
		"queue with one wait for a CPU": {also(queued, starves(stalled(VerdictCPU, 0, 206, 80, 80))), culprit{partQueue, 1}},
		"silent peer and a long wait here": {also(unasked, starves(stalled(VerdictCPU, 0, 206, 190, 60))),
			culprit{VerdictCPU, 1}},
		"unknown quorum and a starved follower": {func(e *evidence) {
			e.own.Acks, e.others[0].stalls = nil, stalled(VerdictCPU, 0, 206, 190, 20)
		}, culprit{VerdictCPU, 2}},
		"hashing that starves the member": {also(starves(afterwards), func(e *evidence) {
			e.trip = &tracing.Trip{Arrived: ms(0), Hashing: ms(1), Hashed: ms(209), Ended: ms(210)}
		}), culprit{VerdictPassword, 1}},
		"peer's pause beside starvation here": {also(starves(afterwards), func(e *evidence) {
			e.others[0].Pauses = []tracing.Stamp{stamp(0, 205)}
		}), culprit{blameFollower, 2}},
		"one long wait among long idle times": {starves(stalled(VerdictCPU, 205, 1205, 590, 400)), culprit{blameNetwork, 2}},
		"many events beside a slow sync": {also(spends(1, 200), func(e *evidence) {
			e.own.load = &loads.Traffic{Events: fanOutMin}
		}), culprit{partFsync, 1}},
	})
}

// renews makes the request a renewal, which member 2 has served as the stamp says.
func renews(served tracing.Stamp) func(*evidence) {
	return func(e *evidence) {
		phases := &tracing.Phases{Used: 1}
		phases.Slots[0] = tracing.Phase{Name: partForward, From: ms(0), To: ms(210), Leader: 2, Lease: 7}
		e.trip, e.others[0].lease = &tracing.Trip{Arrived: ms(0), Ended: ms(210), Phases: phases}, served
	}
}

func TestLeaseRequestBlamesOnlyADiskThatExplainsIt(t *testing.T) {
	quick := renews(stamp(100, 101))
	syncs := func(d time.Duration) *floors { return &floors{Sync: int64(d)} }
	checkVerdicts(t, map[string]verdictCase{
		"earlier attempt": {also(quick, func(e *evidence) {
			e.trip.Phases.Slots[1], e.trip.Phases.Used = e.trip.Phases.Slots[0], 2
			e.trip.Phases.Slots[0].To = ms(200)
		}), culprit{partForward, 2}},
		"busy disk that it did not wait for": {also(quick, func(e *evidence) { e.others[0].diskBound = true }),
			culprit{blameNetwork, 2}},
		"syncs of a tenth of its time": {also(quick, func(e *evidence) { e.others[0].floors = syncs(20 * time.Millisecond) }),
			culprit{blameNetwork, 2}},
		"catch-up behind slow syncs": {also(quick, func(e *evidence) {
			e.trip.Phases.Slots[0], e.own.floors = tracing.Phase{Name: partCatchup, From: ms(0), To: ms(210)}, syncs(100*time.Millisecond)
		}), culprit{partFsync, 1}},
	})
	if fast := (Story{floors: syncs(time.Millisecond)}); fast.syncsExplain(int64(2 * time.Millisecond)) {
		t.Error("a fast disk explains a fast request")
	}
}

func TestStarvationCastsNoDoubtOnCausesThatNeedNoTimestamps(t *testing.T) {
	severe, brief := stalled(VerdictCPU, -200, 210, 400, 60), stalled(VerdictCPU, 0, 100, 100, 60)
	for name, c := range map[string]struct {
		verdict culprit
		stalls  []stall
		want    string
	}{
		"pause":                 {culprit{blameFollower, 1}, severe, cause.Pause},
		"watchers":              {culprit{cause.Watchers, 1}, severe, cause.Watchers},
		"silent starved member": {culprit{VerdictCPU, 2}, nil, cause.CPU},
		"disk and a brief lack": {culprit{partFsync, 1}, brief, cause.Disk},
	} {
		e := evidence{trip: new(put(209, 210)), self: 1, own: Story{stalls: c.stalls}}
		if got := e.causeOf(c.verdict, map[culprit]time.Duration{c.verdict: 200 * time.Millisecond}); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestOnlyASeverelyStarvedPeerIsRemembered(t *testing.T) {
	var peers starvedPeers
	got := peers.update([]Story{
		{Member: 2, stalls: stalled(VerdictCPU, 0, 200, 190, 60)},
		{Member: 3, stalls: stalled(VerdictCPU, 0, 200, 190, 10)},
		{Member: 4, stalls: stalled(VerdictCPU, 0, 200, 70, 60)},
	}, ms(200))
	if _, known := got[2]; !known || len(got) != 1 {
		t.Errorf("got %v, want only member 2", got)
	}
}

func TestOnlyStallsThatMatterToARequestAreKept(t *testing.T) {
	if s, ok := newStall(CPU{Wall: time.Second, RunQueue: 90 * time.Millisecond, Procs: 2}, ms(0), 0); ok {
		t.Errorf("a loss of 9 %% gave %+v", s)
	}
	var m stallMonitor
	for _, from := range []float64{0, 200, 400} {
		m.stalls = append(m.stalls, stalled(VerdictCPU, from, from+100, 50, 5)...)
	}
	if got := m.during(ms(150), ms(350)); len(got) != 1 || got[0].From != ms(200) {
		t.Errorf("got %+v, want the second stall", got)
	}
}

func TestAFloorComesFromAFewRecentStamps(t *testing.T) {
	trail := tracing.NewTrail(0)
	for _, out := range []float64{0, 3000, 3001, 3002} {
		trail.Record(stamp(out, out))
	}
	if two, all := recentStamps(trail, 2), recentStamps(trail, floorSamplesMax); len(two) != 2 || len(all) != 3 {
		t.Errorf("got %d and %d stamps, want 2 and 3", len(two), len(all))
	}
}

func TestPausesBetweenAttemptsAreOnePhase(t *testing.T) {
	var p tracing.Phases
	p.AwaitedLeader(ms(0))
	p.AwaitedLeader(ms(1))
	p.Forwarded(ms(2), 2, 0)
	p.AwaitedLeader(ms(3))
	if p.Used != 3 {
		t.Errorf("got %+v, want three phases", p.Slots[:p.Used])
	}
}

func TestTracerWithoutAMemberKnowsNoElection(t *testing.T) {
	for _, tracer := range []*Tracer{nil, NewTracer(Config{})} {
		if got := tracer.LastElection(); got.To != "" {
			t.Errorf("got %+v", got)
		}
	}
}
