package replicate

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/wire"
	"sluice/tracing"
	"sluice/tracing/tracer"
)

// stamped is a cluster whose members record, with a clock that stands still until it is set.
type stamped struct {
	*cluster
	trails map[uint64]*tracing.Trails
	leader *member
	first  *member // a follower
	second *member
}

func newStamped(t *testing.T) *stamped {
	s := &stamped{cluster: newCluster(t, 3, nil), trails: map[uint64]*tracing.Trails{}}
	for id, m := range s.members {
		trails := tracing.NewTrails(0)
		s.trails[id] = trails
		m.c.trails.Trails = Trails{Commit: trails.Commit, Ack: trails.Ack, Round: trails.Round}
	}
	s.at(1)
	s.leader = s.elect()
	for _, id := range s.ids {
		switch m := s.members[id]; {
		case m == s.leader:
		case s.first == nil:
			s.first = m
		default:
			s.second = m
		}
	}
	return s
}

// at sets the clock of all members, in milliseconds.
func (s *stamped) at(ms int64) {
	for _, m := range s.members {
		m.c.trails.now = ms * int64(time.Millisecond)
	}
}

// check looks for the newest stamp about key from this peer.
func (s *stamped) check(what string, trail *tracing.Trail, key, peer uint64, want tracing.Stamp) {
	s.t.Helper()
	var got tracing.Stamp
	trail.Each(key, func(st tracing.Stamp) bool {
		got = st
		return st.Peer != peer
	})
	const ms = int64(time.Millisecond)
	want.In, want.Out, want.Write, want.Sync = want.In*ms, want.Out*ms, want.Write*time.Millisecond, want.Sync*time.Millisecond
	want.Peer, want.Count = peer, got.Count
	if got != want {
		s.t.Errorf("%s\n got %+v\nwant %+v", what, got, want)
	}
}

// A leader notes when each follower has stored an entry, and for how long nothing had come from it; every member
// notes when it learned that the entry is committed.
func TestTrailsOfAnEntry(t *testing.T) {
	s := newStamped(t)
	leader, term := s.trails[s.leader.c.set.ID], s.leader.c.standing.Term
	a, b := s.first.c.set.ID, s.second.c.set.ID

	s.at(1000)
	s.tick(1) // all have answered a heartbeat by now
	s.leader.propose(s.cluster, 1, 1)
	s.at(1010)
	s.run()
	index := s.leader.c.log.last()
	stored := tracing.Stamp{Term: term, First: index, Last: index, In: 1000, Out: 1010, Write: 999, Sync: 10}
	s.check("the first follower's ack", leader.Ack, index, a, stored)
	s.check("the second's", leader.Ack, index, b, stored)
	s.check("the commit", leader.Commit, index, 0, tracing.Stamp{Term: term, First: index, Last: index, In: 1, Out: 1010})

	// One follower hears nothing for a while, during which the others go on.
	s.isolate(a)
	s.at(1100)
	s.leader.propose(s.cluster, 2, 2)
	s.leader.propose(s.cluster, 3, 3)
	s.run()
	s.at(1500)
	s.heal()
	s.tick(1) // the heartbeat's answer comes first, then that the entries are missing
	s.at(1510)
	s.tick(3)
	s.check("the ack of the one that was silent", leader.Ack, index+2, a,
		tracing.Stamp{Term: term, First: index + 1, Last: index + 2, In: 1500, Out: 1500, Write: 490, Sync: 0})
	s.check("the commit on it", s.trails[a].Commit, index+2, 0,
		tracing.Stamp{Term: term, First: index + 1, Last: index + 2, In: 1010, Out: 1500})
	s.check("the commit on the leader", leader.Commit, index+1, 0,
		tracing.Stamp{Term: term, First: index + 1, Last: index + 1, In: 1010, Out: 1100})
}

// A read round is noted by the member that asked and, with its name, by the leader: rounds of different members may
// have one number.
func TestTrailsOfARound(t *testing.T) {
	s := newStamped(t)
	leader := s.trails[s.leader.c.set.ID]
	s.at(2000)
	s.first.c.read(77)
	s.first.turn(s.cluster)
	s.at(2005)
	deliver := s.net
	s.net = nil
	for _, m := range deliver {
		s.leader.c.peer(PeerInput{Messages: []*raftpb.Message{m}})
	}
	s.leader.c.read(77)
	s.leader.turn(s.cluster)
	s.at(2030)
	s.run()
	s.check("where it was asked", s.trails[s.first.c.set.ID].Round, 77, 0, tracing.Stamp{First: 77, Last: 77, In: 2000, Out: 2030})
	led := tracing.Stamp{Term: s.leader.c.standing.Term, First: 77, Last: 77, In: 2005, Out: 2030, Heartbeat: 1}
	s.check("on the leader", leader.Round, 77, s.first.c.set.ID, tracing.Stamp{First: 77, Last: 77, In: 2005, Out: 2005})
	s.check("the leader's own", leader.Round, 77, 0, led)
	for id, m := range s.members {
		if n := len(m.c.trails.asked); n != 0 {
			t.Errorf("member %d remembers %d rounds that are answered", id, n)
		}
	}
	for number := range uint64(2 * askedRoundsMax) {
		s.second.c.trails.ask(9, number)
	}
	if n := len(s.second.c.trails.asked); n != askedRoundsMax {
		t.Errorf("%d rounds are remembered", n)
	}
}

// The members that get the entry of a sampled request are told, but not the one that has made the request.
func TestSampledEntriesAreNoticed(t *testing.T) {
	s := newStamped(t)
	context := tracing.Context{Trace: [16]byte{1}, Span: [8]byte{2}, Sampled: true}
	unsampled := tracing.Context{Trace: [16]byte{1}, Span: [8]byte{3}}
	from := s.first.c.set.ID
	var entries []*raftpb.Entry
	for _, trace := range [][]byte{nil, context.Append(nil), unsampled.Append(nil), make([]byte, tracing.ContextBytes)} {
		r := wire.Request{ID: from<<48 | 5, Put: &wire.PutRequest{Key: []byte("k")}, Trace: trace}
		entries = append(entries, &raftpb.Entry{Data: r.Append(nil)})
	}
	index := s.leader.c.log.last() + 2
	s.first.c.propose(entries)
	s.first.turn(s.cluster)
	s.run()
	for id, m := range s.members {
		switch {
		case id == from && len(m.noticed) != 0:
			t.Errorf("the member that made the request is told of %+v", m.noticed)
		case id != from && (len(m.noticed) != 1 || m.noticed[0] != noticed{context, m.c.standing.Term, index}):
			t.Errorf("member %d is told of %+v", id, m.noticed)
		}
	}
}

// An acknowledgement is measured from the append of the newest entry that it is about; one that says nothing new, or
// is about what another term has appended, is not.
func TestAckTimes(t *testing.T) {
	const ms = int64(time.Millisecond)
	trails := trails{Trails: Trails{Append: tracing.NewTrail(0)}, now: 5 * ms}
	trails.lead(10)
	trails.Append.Record(tracing.Stamp{Term: 2, First: 11, Last: 12, Out: 6 * ms})
	trails.Append.Record(tracing.Stamp{Term: 3, First: 13, Last: 20, Out: 8 * ms})
	ack := func(index uint64, at int64) []acked {
		trails.now = at * ms
		m := &raftpb.Message{
			Type: raftpb.MsgAppResp.Enum(), From: proto.Uint64(7), Term: proto.Uint64(3), Index: proto.Uint64(index),
		}
		return trails.hear(m, 3, nil)
	}
	for _, c := range []struct {
		index uint64
		at    int64
		want  []acked
	}{
		{12, 9, nil}, {15, 11, []acked{{7, 3 * time.Millisecond}}}, {15, 12, nil}, {20, 30, []acked{{7, 22 * time.Millisecond}}},
		{21, 31, nil},
	} {
		if got := ack(c.index, c.at); !slices.Equal(got, c.want) {
			t.Errorf("index %d at %d ms measures %v, want %v", c.index, c.at, got, c.want)
		}
	}
}

func TestWaitForTheDurableCommitOfAMembershipChangeCountsAsTheLeadersSync(t *testing.T) {
	const ms = int64(time.Millisecond)
	s := newStamped(t)
	s.tick(1)
	trails, term := s.trails[s.leader.c.set.ID], s.leader.c.standing.Term
	s.at(1000)
	s.leader.change(s.cluster, confChange(7, raftpb.ConfChangeUpdateNode, s.first.c.set.ID))
	index := s.leader.c.log.last()
	s.leader.persist(s.cluster)
	trails.Persist.Record(tracing.Stamp{Term: term, First: index, Last: index, In: 1000 * ms, Out: 1001 * ms})
	s.leader.stalled = true
	s.at(1002)
	s.run()
	s.at(1300)
	s.leader.stalled = false
	s.run()
	if got := tracer.Proposal(trails, term, index); got.Commit.Out != 1300*ms || got.Persist.Sync != 299*time.Millisecond {
		t.Errorf("commit %+v, persist %+v; want a sync of 299 ms that ends with the commit", got.Commit, got.Persist)
	}
}
