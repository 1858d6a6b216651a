package member

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tracing"
	"sluice/tracing/tracer"
)

// story is times in the order in which they must have come.
type story struct {
	t     *testing.T
	about string
	names []string
	at    []int64
}

// then adds a time that cannot be before those added, and at least by so much after the last one.
func (s *story) then(name string, at int64, apart time.Duration) {
	s.t.Helper()
	if at == 0 {
		s.t.Errorf("%s: %s did not come", s.about, name)
		return
	}
	if n := len(s.at); n > 0 && at-s.at[n-1] < int64(apart) {
		s.t.Errorf("%s: %s came %v after %s, at least %v are due", s.about, name,
			time.Duration(at-s.at[n-1]), s.names[n-1], apart)
	}
	s.names, s.at = append(s.names, name), append(s.at, at)
}

// stamp finds what a trail says of key, with this peer.
func stamp(t *testing.T, what string, trail *tracing.Trail, key, peer uint64) (found tracing.Stamp) {
	t.Helper()
	ok := false
	trail.Each(key, func(st tracing.Stamp) bool {
		if st.Peer == peer {
			found, ok = st, true
		}
		return !ok
	})
	if !ok {
		t.Errorf("%s has no stamp of %d", what, key)
	}
	return found
}

// The trip of a write and the trails of all three members tell one story, whichever member it was sent to: nothing
// comes before what led to it, messages take their time, and all of them mean the same entry.
func TestTrailsOfAWrite(t *testing.T) {
	inCluster(t, 3, nil, func(t *testing.T, c *cluster) {
		const way = time.Millisecond // of a message
		l := c.leader()
		for n, m := range c.members {
			time.Sleep(time.Second)
			trip := tracing.Trip{Arrived: tracing.Clock()}
			key := fmt.Sprint("key", n)
			r := &wire.Request{Put: &wire.PutRequest{Key: []byte(key), Value: []byte("v")}, Trip: &trip}
			result, err := m.Propose(t.Context(), r, propose.Client)
			if err != nil || result.Err != nil {
				t.Fatal(err, result.Err)
			}
			trip.Ended = tracing.Clock()
			time.Sleep(time.Second) // the others have applied it, and the databases are flushed
			if trip.Index != result.Index || trip.Term != result.Term || trip.Index == 0 || trip.Depth != 1 {
				t.Errorf("trip %+v, result %+v", trip, result)
			}
			leader := c.members[l].meters.trails
			taken := stamp(t, "the leader's log", leader.Append, trip.Index, 0)
			committed := stamp(t, "the leader's commit", leader.Commit, trip.Index, 0)

			s := &story{t: t, about: fmt.Sprintf("write to member %d, leader %d", n, l)}
			s.then("arrived", trip.Arrived, 0)
			s.then("queued", trip.Queued, 0)
			s.then("taken", trip.Taken, 0)
			s.then("handed", trip.Handed, 0)
			if n == l {
				s.then("in the leader's log", taken.In, 0)
			} else {
				s.then("in the leader's log", taken.In, way)
			}
			if n == l { // a follower commits by itself
				s.then("committed", committed.Out, 2*way)
			}
			s.then("applied", stamp(t, "apply", m.meters.trails.Apply, trip.Index, 0).In, 0)
			s.then("done", trip.Done, 0)
			s.then("ended", trip.Ended, 0)
			for i, x := range c.members {
				c.checkWrite(i, l, x, &trip, taken, way)
			}
		}
	})
}

// checkWrite checks what the trails of one member say of a write.
func (c *cluster) checkWrite(i, l int, m *Member, trip *tracing.Trip, taken tracing.Stamp, way time.Duration) {
	c.t.Helper()
	trails, from, apart := m.meters.trails, c.members[l].MemberID(), way
	if i == l {
		from, apart = 0, 0
	}
	at := func(what string, trail *tracing.Trail, peer uint64) tracing.Stamp {
		c.t.Helper()
		st := stamp(c.t, fmt.Sprintf("%s of member %d", what, i), trail, trip.Index, peer)
		if st.Term != trip.Term {
			c.t.Errorf("%s of member %d in term %d, want %d", what, i, st.Term, trip.Term)
		}
		return st
	}
	appended, persisted := at("append", trails.Append, from), at("persist", trails.Persist, 0)
	commit, applied := at("commit", trails.Commit, from), at("apply", trails.Apply, 0)
	s := &story{t: c.t, about: fmt.Sprintf("member %d, leader %d", i, l)}
	s.then("in the leader's log", taken.In, 0)
	s.then("in the log", appended.In, apart)
	s.then("at persist", persisted.In, 0)
	s.then("durable", persisted.Out, 0)
	if took := persisted.Write + persisted.Sync; took < 0 || int64(took) > persisted.Out-persisted.In {
		c.t.Errorf("member %d wrote and synced for %v of %d ns", i, took, persisted.Out-persisted.In)
	}
	if i != l {
		ack := stamp(c.t, fmt.Sprint("the leader's ack of member ", i), c.members[l].meters.trails.Ack, trip.Index, m.MemberID())
		s.then("acknowledged", ack.Out, way)
		if ack.In > ack.Out || ack.Last < trip.Index {
			c.t.Errorf("acknowledgement of member %d: %+v", i, ack)
		}
	}
	s = &story{t: c.t, about: s.about}
	s.then("durable on the leader", stamp(c.t, "the leader's sync", c.members[l].meters.trails.Persist, trip.Index, 0).Out, 0)
	s.then("known to be committed", commit.Out, apart)
	s.then("at apply", applied.In, 0)
	if applied.In < persisted.Out {
		c.t.Errorf("member %d applied it %d ns before it was durable", i, persisted.Out-applied.In)
	}
	s.then("applied", applied.Out, 0)
	flushed := stamp(c.t, fmt.Sprint("flush of member ", i), trails.Flush, trip.Index, 0)
	s.then("flushed", flushed.Out, 0)
}

// The trip of a linearizable read and the rounds of the leader and of the member that was asked tell one story.
func TestTrailsOfARead(t *testing.T) {
	inCluster(t, 3, nil, func(t *testing.T, c *cluster) {
		const way = time.Millisecond
		l := c.leader()
		for n, m := range c.members {
			time.Sleep(time.Second)
			var trip tracing.Trip
			if err := m.Barrier(t.Context(), &trip); err != nil {
				t.Fatal(err)
			}
			own := stamp(t, "the round", m.meters.trails.Round, trip.Round, 0)
			s := &story{t: t, about: fmt.Sprintf("read of member %d, leader %d", n, l)}
			s.then("joined", trip.Joined, 0)
			s.then("asked", trip.Asked, 0)
			s.then("asked of raft", own.In, 0)
			if n != l {
				there := stamp(t, "the leader's round", c.members[l].meters.trails.Round, trip.Round, m.MemberID())
				s.then("asked of the leader", there.In, way)
				s.then("confirmed by the leader", there.Out, 0)
				s.then("confirmed here", own.Out, way)
			} else {
				s.then("confirmed by a quorum", own.Out, 2*way)
			}
			s.then("confirmed", trip.Confirmed, 0)
			s.then("published", trip.Published, 0)
			if trip.ReadIndex != c.members[l].CommitIndex() || trip.Gap > trip.ReadIndex {
				t.Errorf("read index %d, gap %d, committed %d", trip.ReadIndex, trip.Gap, c.members[l].CommitIndex())
			}
		}
	})
}

// The end of a lease that has run out is a request of the leader's own: it has a trip, and a stamp that says since when
// it was due.
func TestTrailsOfAnExpiry(t *testing.T) {
	var tracers []*tracer.Tracer
	change := func(cfg *Config) {
		cfg.Tracer = tracer.NewTracer(tracer.Config{Name: cfg.Name, Slow: time.Nanosecond, Beat: cfg.Heartbeat})
		tracers = append(tracers, cfg.Tracer)
	}
	inCluster(t, 3, change, func(t *testing.T, c *cluster) {
		defer func() { tracers = nil }()
		var wait sync.WaitGroup
		defer wait.Wait()
		for _, x := range tracers {
			wait.Go(func() { _ = x.Run(context.Background()) })
			defer x.Close()
		}
		const lease = 77
		l := c.leader()
		grant := &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: lease, TTL: 3}}
		granted := tracing.Clock()
		if res, err := c.members[l].Propose(t.Context(), &wire.Request{Other: grant}, propose.System); err != nil || res.Err != nil {
			t.Fatal(err, res.Err)
		}
		time.Sleep(10 * time.Second)
		trails := c.members[l].meters.trails
		due := stamp(t, "the expiry", trails.Expire, lease, 0)
		for i, x := range tracers {
			told := x.Slow()
			if i != l {
				if len(told) != 0 {
					t.Errorf("member %d tells of %+v", i, told)
				}
				continue
			}
			if len(told) != 1 || told[0].Method != "lease.revoke" || told[0].Index == 0 {
				t.Fatalf("the leader tells of %+v", told)
			}
			s := &story{t: t, about: fmt.Sprint("leader ", l)}
			s.then("granted", granted, 0)
			s.then("due", due.In, 3*time.Second)
			s.then("left", due.Out, 0)
			s.then("in the log", stamp(t, "append", trails.Append, told[0].Index, 0).In, 0)
			s.then("applied", stamp(t, "apply", trails.Apply, told[0].Index, 0).Out, 2*time.Millisecond)
		}
	})
}
