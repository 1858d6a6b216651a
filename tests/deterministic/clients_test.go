package deterministic

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/runtime/reconfig"
	"sluice/stages/apply/members"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// request is a client's call and its outcome so far.
type request struct {
	began        time.Duration
	committed    uint64 // the last entry that was applied anywhere when a membership change began
	membership   bool
	strict       bool   // a membership change that must pass the strict check
	index        uint64 // of its entry, once applied anywhere
	refused      bool   // the client was told that it has no effect
	acknowledged bool
}

// await returns the function that takes the outcome of r.
func (p *process) await(r *request) func(wire.Result, error) {
	s := p.sim
	return func(result wire.Result, err error) {
		switch {
		case err == nil && result.Index != 0:
			p.checkReply(r, result)
			if r.membership {
				p.crashSoon(s.hazards.crashAfterChange)
			} else {
				p.crashSoon(s.hazards.crashAfterReply)
			}
		case err == nil: // the check of membership changes
			s.trace(p.name, "refused a change: "+result.Err.Error())
			s.counts.denials++
			p.checkRefusal(r)
		case errors.Is(err, propose.ErrTooManyRequests), errors.Is(err, context.DeadlineExceeded):
			p.checkRefusal(r)
		case errors.Is(err, propose.ErrNoLeader):
			s.fail("%s failed a write that does not require a leader with: %v", p.name, err)
		}
	}
}

// submit calls propose as one of a few clients.
func (p *process) submit(w *wire.Request) *request {
	s := p.sim
	r := &request{began: s.now}
	p.do(func() error {
		err := p.propose.Propose(s.ctx, w, pick(s.rng, "a", "b", "c"), p.await(r))
		s.requests[w.ID] = r
		return err
	})
	return r
}

// cancelWithin lets the client of the request id leave at a random time.
func (p *process) cancelWithin(id uint64, limit time.Duration) {
	p.sim.after(p.sim.upTo(limit), func() { p.do(func() error { return p.propose.Cancel(id) }) })
}

// write sends concurrent puts and deletes and returns the last request.
func (p *process) write(count int) (last *request) {
	s := p.sim
	for range count {
		var w wire.Request
		key := []byte{byte(s.rng.IntN(keys))}
		if s.chance(0.2) {
			w.DeleteRange = &wire.DeleteRangeRequest{Key: key}
		} else { // some values span sectors, and some look like an unwritten sector
			padding := bytes.Repeat([]byte{pick[byte](s.rng, 0, 'v')}, s.rng.IntN(s.valueBytesMax))
			w.Put = &wire.PutRequest{Key: key, Value: binary.AppendUvarint(padding, uint64(len(s.requests)))}
		}
		last = p.submit(&w)
		if s.chance(s.hazards.cancel) {
			p.cancelWithin(w.ID, election)
		}
	}
	return last
}

// read starts a linearizable read.
func (p *process) read() *request {
	r, floor := &request{began: p.sim.now}, p.sim.history.last()
	p.do(func() error {
		p.propose.Barrier(func(err error) {
			r.acknowledged = err == nil
			if r.acknowledged {
				p.checkRead(floor)
			}
		})
		return nil
	})
	return r
}

// publish proposes the member's name until it is applied, as the publisher does.
func (p *process) publish() {
	view := p.stepped.View()
	self, known := view.Members.Get(p.id)
	view.Release()
	urls := p.sim.base.AdvertiseClientURLs
	if known && self.Started() && slices.Equal(self.ClientURLs, urls) {
		return
	}
	if known && p.stepped.Raft().Standing().Leader != 0 {
		p.submit(&wire.Request{Other: &etcdserverpb.InternalRaftRequest{
			ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
				Member_ID: p.id, MemberAttributes: &membershippb.Attributes{Name: p.name, ClientUrls: urls},
			},
		}})
	}
	p.sim.after(2*heartbeat, func() {
		if p.alive() {
			p.publish()
		}
	})
}

func (p *process) serveClient() {
	if p.sim.chance(0.3) {
		for range pick(p.sim.rng, 1, 1, 3, 12) {
			p.sim.after(p.sim.upTo(heartbeat), func() { p.read() })
		}
	} else {
		p.write(pick(p.sim.rng, 1, 1, 2, 6))
	}
}

// changeMembership asks for a random change, with no regard for the cluster's health or for changes in flight.
func (p *process) changeMembership() {
	s := p.sim
	if s.history.last() < uint64(len(s.founders)) {
		return
	}
	current := s.history.membership()
	var change *raftpb.ConfChange
	switch size := len(current.all()); {
	case len(current.learners) > 0 && s.chance(0.5):
		change = members.Promote(pick(s.rng, current.learners...))
	case s.chance(0.05):
		m := s.member(pick(s.rng, current.all()...))
		change = members.Update(m.id, peerURLs(m.name))
	case size == 1 || size < membersMax && s.chance(0.5):
		m := s.addMachine()
		if s.chance(0.3) {
			m.offUntil = s.outageEnd()
			s.after(m.offUntil-s.now, func() { s.startIfMember(m) })
		}
		change = members.Add(members.Member{ID: m.id, PeerURLs: peerURLs(m.name), IsLearner: s.chance(0.5)})
	default:
		change = members.Remove(pick(s.rng, current.all()...))
	}
	p.proposeChange(change)
}

func (p *process) removeMember() {
	if ids := p.sim.history.membership().all(); len(ids) > 0 {
		p.proposeChange(members.Remove(pick(p.sim.rng, ids...)))
	}
}

// origin is a kind of member that receives a membership change from a client.
type origin int

const (
	strictSluice origin = iota
	looseSluice         // runs with --strict-reconfig-check=false
	olderRelease        // or etcd: it attaches no policy
)

func (p *process) proposeChange(change *raftpb.ConfChange) {
	s := p.sim
	r := &request{began: s.now, committed: s.history.last(), membership: true, strict: s.base.StrictReconfig}
	if from := pick(s.rng, s.origins...); from != olderRelease {
		r.strict = from == strictSluice
		reconfig.Policy{Strict: r.strict}.Attach(change)
	}
	p.do(func() error {
		err := p.propose.ProposeConfChange(s.ctx, change, p.await(r))
		s.requests[change.GetId()] = r
		p.cancelWithin(change.GetId(), changeWaitMax)
		return err
	})
}

func (s *simulation) startIfMember(m *member) {
	if slices.Contains(s.history.membership().all(), m.id) {
		m.start()
	}
}

// followChange plays the operator, who starts added members and switches removed ones off for good.
func (s *simulation) followChange(change *raftpb.ConfChange) {
	m := s.member(change.GetNodeId())
	s.trace(m.name, change.GetType().String(), s.history.last())
	s.counts.changes++
	if m.host != nil { // it starts and stops by itself
		m.host.followChange(m, change)
		return
	}
	s.after(s.upTo(pick(s.rng, 0, heartbeat, 3*election)), func() {
		if s.history.removed(m.id) {
			s.trace(m.name, "switched off")
			m.stop()
		} else {
			m.start()
		}
	})
}
