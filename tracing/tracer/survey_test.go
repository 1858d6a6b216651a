package tracer

import (
	"math"
	"testing"
	"time"

	"sluice/internal/cause"
	"sluice/internal/loads"
	"sluice/tracing"
)

func TestSurveyWeighsRequestsByTheirDuration(t *testing.T) {
	const rounds, fast = 2000, 300
	var s survey
	clients := loads.NewTracker()
	var slow, all time.Duration
	for round := range rounds {
		for i := range fast {
			s.offer(new(put(1, 1)), clients)
			if i == round%fast {
				s.offer(new(put(100, 100)), clients)
				compaction := tracing.Trip{Method: "/etcdserverpb.KV/Compact", Arrived: ms(0), Compacted: ms(9000), Ended: ms(9000)}
				s.offer(&compaction, clients)
			}
		}
		samples, _ := s.take(round%2 == 1)
		for r, waited := range samples {
			all += waited
			if r.trip.Ended == ms(100) {
				slow += waited
			}
		}
	}
	if math.Abs(all.Seconds()-0.4*rounds) > 0.01 || math.Abs(slow.Seconds()/all.Seconds()-0.25) > 0.03 {
		t.Errorf("the slow requests stand for %v of %v, want a quarter of 800 s", slow, all)
	}
}

func TestVerdictLooksBehindTheLongestStep(t *testing.T) {
	busy := stalled(VerdictCPU, 0, 200, 170, 20)
	acks := func(floor time.Duration) func(*evidence) {
		return func(e *evidence) {
			e.own.stalls, e.own.floors = busy, &floors{Acks: map[uint64]int64{2: int64(floor)}}
		}
	}
	flooded := func(e *evidence) {
		heavy := loads.Flow{Rate: 30 << 20, InFlight: 100, Size: 32 << 10}
		e.others[0].load = &loads.Traffic{Written: heavy.Rate, Heaviest: heavy, Busiest: heavy}
		e.own.load = &loads.Traffic{Lightest: loads.Flow{Rate: 1000, InFlight: 1}}
	}
	behind := func(batches ...tracing.Stamp) func(*evidence) {
		return func(e *evidence) { e.own.Persist, e.own.Persisted = disk(166, 206, 0, 40), batches }
	}
	large := disk(106, 166, 0, 60)
	large.Bytes = 1 << 20
	for name, c := range map[string]struct {
		change func(*evidence)
		want   culprit
	}{
		"long link on a busy machine":  {acks(190 * time.Millisecond), culprit{blameNetwork, 2}},
		"short link on a busy machine": {acks(time.Millisecond), culprit{VerdictCPU, 1}},
		"own slow sync within a slower one": {func(e *evidence) {
			e.own.Persist, e.others[0].Append, e.others[0].Persist = disk(4, 130, 1, 124), from(1, 4, 5), disk(5, 205, 1, 198)
		}, culprit{partFsync, 2}},
		"flood that takes the CPU": {func(e *evidence) { flooded(e); e.own.stalls = busy }, culprit{cause.Flood, 2}},
		"starved peer that no longer responds": {func(e *evidence) {
			var peers starvedPeers
			peers.update([]Story{{Member: 2, stalls: stalled(VerdictCPU, -900, -700, 195, 90)}}, ms(-600))
			e.others, e.starved = nil, peers.update(nil, ms(1200))
		}, culprit{VerdictCPU, 2}},
		"watchers that take the CPU": {func(e *evidence) {
			e.own.stalls, e.own.load = busy, &loads.Traffic{Events: fanOutMin}
		}, culprit{cause.Watchers, 1}},
		"fewer watchers": {func(e *evidence) {
			e.own.stalls, e.own.load = busy, &loads.Traffic{Events: fanOutMin - 1}
		}, culprit{VerdictCPU, 1}},
		"pause whose wait for a CPU is counted later": {func(e *evidence) {
			e.own.Pauses, e.own.stalls = []tracing.Stamp{stamp(-10, 205)}, stalled(VerdictCPU, 205, 805, 590, 400)
		}, culprit{VerdictCPU, 1}},
		"starvation that has ended": {func(e *evidence) {
			e.own.stalls = stalled(VerdictCPU, -950, -400, 540, 400)
		}, culprit{blameNetwork, 2}},
		"peer's slow sync beside a starved member": {func(e *evidence) {
			e.own.stalls = stalled(VerdictCPU, 205, 805, 590, 400)
			e.others[0].Append, e.others[0].Persist = from(1, 4, 5), disk(5, 205, 1, 198)
		}, culprit{partFsync, 2}},
		"pause on a busy machine": {func(e *evidence) {
			e.own.Pauses, e.own.stalls = []tracing.Stamp{stamp(-10, 205)}, stalled(VerdictCPU, 205, 805, 590, 60)
		}, culprit{blameLeader, 1}},
		"one missed batch": {behind(disk(46, 166, 0, 120), disk(0, 46, 0, 46)), culprit{partFsync, 1}},
		"two missed batches": {behind(disk(106, 166, 0, 60), disk(46, 106, 0, 60), disk(0, 46, 0, 46)),
			culprit{partPersist, 1}},
		"backlog of large batches": {behind(large, disk(46, 106, 0, 60), disk(0, 46, 0, 46)), culprit{partFsync, 1}},
		"flood over a long link":   {flooded, culprit{blameNetwork, 2}},
		"backlog of a pause": {func(e *evidence) {
			e.own.stalls, e.own.Pauses = busy, []tracing.Stamp{stamp(-900, -2)}
		}, culprit{blameLeader, 1}},
	} {
		// Member 1 leads and waits 200 ms for member 2.
		e := evidence{
			trip: new(put(209, 210)), self: 1, leader: 1,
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

func TestAVerdictInDoubtNamesNoCause(t *testing.T) {
	sync, link := culprit{partFsync, 1}, culprit{blameNetwork, 2}
	for name, c := range map[string]struct {
		network time.Duration
		stalls  []stall
		want    string
	}{
		"clear":          {70 * time.Millisecond, nil, cause.Disk},
		"close second":   {90 * time.Millisecond, nil, cause.Unknown},
		"busy member":    {0, stalled(VerdictCPU, -200, 210, 400, 20), cause.Disk},
		"starved member": {0, stalled(VerdictCPU, -200, 210, 400, 60), cause.Unknown},
	} {
		e := evidence{trip: new(put(209, 210)), self: 1, own: Story{stalls: c.stalls}}
		if got := e.causeOf(sync, map[culprit]time.Duration{sync: 100 * time.Millisecond, link: c.network}); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestOccasionalWaitsForACPULeaveADoubt(t *testing.T) {
	cpu := culprit{VerdictCPU, 1}
	for _, c := range []struct {
		lost, longest float64
		want          string
	}{{200, 20, cause.Unknown}, {210, 20, cause.CPU}, {120, 100, cause.CPU}} {
		e := evidence{trip: new(put(209, 210)), self: 1}
		e.own.stalls = stalled(VerdictCPU, -200, 210, c.lost, c.longest)
		if got := e.causeOf(cpu, map[culprit]time.Duration{cpu: 200 * time.Millisecond}); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestFollowerThatCompletesTheQuorumNamesTheLinkToTheLeader(t *testing.T) {
	leader := Story{Member: 2, Append: stamp(0, 1), Commit: stamp(1, 200), Acks: []tracing.Stamp{from(1, 190, 200)}}
	e := evidence{self: 1, own: Story{Member: 1, Append: from(2, 100, 101), Persist: disk(101, 104, 1, 1), Felt: true}}
	if got, want := e.late(&leader), (culprit{blameNetwork, 2}); got != want {
		t.Errorf("blamed %v, want %v", got, want)
	}
}
