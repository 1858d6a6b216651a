package tracer

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"sluice/internal/calls"
	"sluice/internal/loads"
	"sluice/tracing"
)

func TestRecordCountsWhatAClientWouldComplainOf(t *testing.T) {
	const lock, stream, long = "/v3lockpb.Lock/Lock", "/etcdserverpb.KV/RangeStream", slowDefault + 1
	fails := func(code codes.Code, text string, waits bool) tracing.Trip {
		return tracing.Trip{Method: lock, Code: uint32(code), Error: text, Waits: waits}
	}
	for name, c := range map[string]struct {
		trip tracing.Trip
		want []calls.Outcome
	}{
		"streamed list":          {tracing.Trip{Method: stream, Ended: long}, []calls.Outcome{calls.Slow}},
		"at the threshold":       {tracing.Trip{Method: stream, Ended: slowDefault}, nil},
		"step of a sampled lock": {tracing.Trip{Method: lock, Ended: long, Step: true}, []calls.Outcome{calls.Slow}},
		"wait for a lock":        {tracing.Trip{Method: lock, Ended: long, Waits: true}, nil},
		"defragmentation":        {tracing.Trip{Method: "/etcdserverpb.Maintenance/Defragment", Ended: long}, nil},
		"expiry of a lease":      {tracing.Trip{Method: "lease.revoke", Ended: long}, nil},
		"client gives up": {
			tracing.Trip{Method: stream, Ended: long, Code: uint32(codes.Canceled)}, []calls.Outcome{calls.Failed, calls.Slow},
		},
		"short deadline": {
			tracing.Trip{Method: stream, Code: uint32(codes.Canceled), Ended: 50, Deadline: 51}, []calls.Outcome{calls.Failed},
		},
		"short deadline of a lock's step": {
			tracing.Trip{Method: lock, Code: uint32(codes.Unknown), Ended: 50, Deadline: 51}, []calls.Outcome{calls.Failed},
		},
		"write that times out": {
			tracing.Trip{Method: lock, Code: uint32(codes.Canceled), Queued: 1, Ended: 50, Deadline: 51},
			[]calls.Outcome{calls.Failed, calls.FailedWrite},
		},
		"loser of a hedged read": {
			tracing.Trip{Method: stream, Ended: long, Code: uint32(codes.Canceled), Deadline: 10 * long}, []calls.Outcome{calls.Slow},
		},
		"early cancellation":        {tracing.Trip{Method: stream, Code: uint32(codes.Canceled)}, nil},
		"wait for a lock times out": {tracing.Trip{Method: lock, Code: uint32(codes.Canceled), Ended: 50, Deadline: 51, Waits: true}, nil},
		"lock is not granted":       {fails(codes.Unknown, "context deadline exceeded", true), nil},
		"no candidate":              {fails(codes.Unknown, "election: no leader", false), nil},
		"client's mistake":          {fails(codes.InvalidArgument, "etcdserver: key is not provided", false), nil},
		"overload": {
			fails(codes.Unknown, "etcdserver: too many requests", false), []calls.Outcome{calls.Refused},
		},
		"stream is cut": {fails(codes.Unavailable, "etcdserver: no leader", true), []calls.Outcome{calls.Failed}},
	} {
		tracer := NewTracer(Config{})
		tracer.Finish(&c.trip)
		var got []calls.Outcome
		for _, g := range tracer.Calls().Record.Groups {
			got = append(got, g.Outcome)
		}
		slices.Sort(got)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestSilenceOfAnEtcdMemberIsNoPause(t *testing.T) {
	e := evidence{self: 1, beat: 50 * time.Millisecond, own: Story{
		Member: 1, Append: stamp(3, 4), Commit: stamp(1, 306), Acks: []tracing.Stamp{from(2, 5, 306)},
	}}
	if got := e.late(&e.own); got != (culprit{blameFollower, 2}) {
		t.Errorf("a Sluice member: %v", got)
	}
	e.foreign = []uint64{2}
	if e.late(&e.own) != (culprit{partQuorum, 2}) {
		t.Errorf("an etcd member: %v", e.late(&e.own))
	}
}

func TestForwardedLeaseRequestWaitsForTheLeadersDiskNotItsLink(t *testing.T) {
	phases := &tracing.Phases{Used: 1}
	phases.Slots[0] = tracing.Phase{Name: partForward, From: ms(0), To: ms(300), Leader: 2, Lease: 7}
	for sync, want := range map[time.Duration]string{150 * time.Millisecond: partFsync, time.Millisecond: blameNetwork} {
		e := evidence{
			self: 1, trip: &tracing.Trip{Phases: phases},
			others: []Story{{Member: 2, lease: stamp(298, 299), floors: &floors{Sync: int64(sync)}}},
		}
		if got := e.leaseForwarded(piece{from: ms(0), to: ms(300), stamp: tracing.Stamp{Peer: 2}}); got != (culprit{want, 2}) {
			t.Errorf("with syncs of %v: blamed %v, want %s", sync, got, want)
		}
	}
}

func TestAnyCallButALoginOrAnExpensiveReadCanBeTheVictimOfAFlood(t *testing.T) {
	for trip, victim := range map[*tracing.Trip]bool{
		{Method: "/etcdserverpb.KV/Range"}: true, {Method: "/etcdserverpb.KV/Range", Work: time.Second}: false,
		{Method: "/v3lockpb.Lock/Lock", Index: 1}: true, {Method: "/etcdserverpb.Watch/Watch"}: true,
		{Method: "/etcdserverpb.Auth/Authenticate", Hashing: 1}: false,
	} {
		var s survey
		trip.Arrived, trip.Ended = ms(0), ms(5)
		clients := loads.NewTracker()
		s.offer(trip, clients)
		s.offer(trip, clients)
		if got := clients.Traffic(time.Second).Lightest.Rate > 0; got != victim {
			t.Errorf("%s with %v of work: a victim: %v", trip.Method, trip.Work, got)
		}
	}
}

func TestNilTracerRecordsNoCalls(t *testing.T) {
	var tracer *Tracer
	tracer.Count(&tracing.Trip{Method: "/etcdserverpb.KV/Range"})
	if tracer.Calls().Reads != 0 || tracer.FastestAcks() != nil {
		t.Error("a nil Tracer reports calls")
	}
}

func TestALeaseRequestBehindOneSlowSyncBlamesTheDisk(t *testing.T) {
	for sync, want := range map[time.Duration]string{250 * time.Millisecond: partFsync, time.Millisecond: partCatchup} {
		local := &Home{Trails: tracing.NewTrails(1 << 20)}
		local.Trails.Persist.Record(tracing.Stamp{First: 1, Last: 1, In: ms(10), Out: ms(10) + int64(sync), Sync: sync})
		e := evidence{self: 1, trip: &tracing.Trip{Phases: &tracing.Phases{}}}
		e.catch.findDiskWait(local, ms(0), ms(300))
		if got := e.catchup(piece{from: ms(0), to: ms(300)}); got.word != want {
			t.Errorf("with a sync of %v: blamed %v, want %s", sync, got, want)
		}
	}
}

func TestExpiryOfALargeLeaseIsHeavyWork(t *testing.T) {
	for work, want := range map[time.Duration]string{time.Second: loads.Expiry, time.Millisecond: ""} {
		tracer := NewTracer(Config{})
		tracer.Count(&tracing.Trip{Method: "lease.revoke", Ended: tracing.Clock(), Work: work})
		if got := tracer.cfg.Clients.Standouts(time.Minute, 0).Work; got.Method != want {
			t.Errorf("after %v, the heaviest work is %+v", work, got)
		}
	}
}
