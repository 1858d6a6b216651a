package deterministic

import (
	"bytes"
	"encoding/binary"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/apply/members"
	"sluice/stages/wire"
)

// request is a proposal and its outcome so far.
type request struct {
	via          *process
	membership   bool
	index        uint64 // of its entry, once applied anywhere
	refused      bool
	acknowledged bool
}

func (p *process) newRequest() (uint64, *request) {
	id, r := uint64(len(p.sim.requests)+1), &request{via: p}
	p.sim.requests[id] = r
	return id, r
}

// write proposes a batch of puts and deletes and returns the last request.
func (p *process) write(count int) (last *request) {
	s := p.sim
	var entries []*raftpb.Entry
	for range count {
		var r wire.Request
		r.ID, last = p.newRequest()
		key := []byte{byte(s.rng.IntN(keys))}
		if s.chance(0.2) {
			r.DeleteRange = &wire.DeleteRangeRequest{Key: key}
		} else { // some values span sectors, and some look like an unwritten sector
			padding := bytes.Repeat([]byte{pick[byte](s.rng, 0, 'v')}, s.rng.IntN(s.valueBytesMax))
			r.Put = &wire.PutRequest{Key: key, Value: binary.AppendUvarint(padding, r.ID)}
		}
		entries = append(entries, &raftpb.Entry{Data: r.Append(nil)})
	}
	p.do(func() error { return p.stepped.Raft().Propose(s.ctx, entries) })
	return last
}

func (p *process) read() {
	p.round++
	p.reads[p.round] = p.sim.history.last()
	p.do(func() error { return p.stepped.Raft().ReadIndex(p.sim.ctx, p.round) })
}

func (p *process) serveClient() {
	if p.sim.chance(0.3) {
		p.read()
	} else {
		p.write(pick(p.sim.rng, 1, 1, 2, 6))
	}
}

// changeMembership proposes a random change, with no regard for the cluster's health or for changes in flight.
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
	case size == 1 || size < membersMax && s.chance(0.5):
		m := s.addMachine()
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

func (p *process) proposeChange(change *raftpb.ConfChange) {
	id, r := p.newRequest()
	change.Id, r.membership = &id, true
	p.do(func() error {
		data, err := proto.Marshal(change)
		if err != nil {
			return err
		}
		return p.stepped.Raft().Propose(p.sim.ctx, []*raftpb.Entry{{Type: raftpb.EntryConfChange.Enum(), Data: data}})
	})
}

// followChange plays the operator, who starts added members and switches removed ones off for good.
func (s *simulation) followChange(change *raftpb.ConfChange) {
	m := s.member(change.GetNodeId())
	s.trace(m.name, change.GetType().String(), s.history.last())
	s.counts.changes++
	s.after(s.upTo(pick(s.rng, 0, heartbeat, 3*election)), func() {
		if s.history.removed(m.id) {
			s.trace(m.name, "switched off")
			m.stop()
		} else {
			m.start()
		}
	})
}
