package deterministic

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// basePasses is how often a leader may send an entry without a response: when it is appended, in a probe after a
// connection failure, and when the follower first shows itself.
const basePasses = 3

// traffic is what a leader has sent to one member since that member last acknowledged a new entry.
type traffic struct {
	term, match          uint64
	heardAt, retriedAt   time.Duration
	indexes              map[uint64]bool
	sentBytes, dataBytes int
	passes               int // the allowed ratio of the two
}

func (p *process) trafficTo(id, term uint64) *traffic {
	t := p.traffic[id]
	if t == nil || t.term < term {
		t = &traffic{term: term, heardAt: p.sim.now, indexes: map[uint64]bool{}, passes: basePasses}
		p.traffic[id] = t
	}
	return t
}

// noteProgress allows one more pass for each sign that entries were lost. A heartbeat response is no such sign, unless
// it ends a silence, so neither reads nor time raise the bound.
func (p *process) noteProgress(m *raftpb.Message) {
	t := p.traffic[m.GetFrom()]
	if t == nil {
		return
	}
	if m.GetType() == raftpb.MsgAppResp && m.GetTerm() == t.term && !m.GetReject() && m.GetIndex() > t.match {
		clear(t.indexes)
		t.match, t.sentBytes, t.dataBytes, t.passes = m.GetIndex(), 0, 0, basePasses+len(p.unread)
	} else if m.GetType() == raftpb.MsgAppResp || p.sim.now-t.heardAt > election/2 {
		t.passes++
	}
	t.heardAt = p.sim.now
}

// noteLoss allows one more pass after a connection failure.
func (p *process) noteLoss(to uint64) {
	if t := p.traffic[to]; t != nil {
		t.passes++
	}
}

// checkTraffic bounds the bytes that go to a member which does not advance, by the size of the entries that it lacks.
func (p *process) checkTraffic(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgApp {
		return
	}
	t := p.trafficTo(m.GetTo(), m.GetTerm())
	if len(m.GetEntries()) == 1 && t.indexes[m.GetIndex()+1] && t.retriedAt < p.tickedAt {
		t.retriedAt = p.tickedAt // a member that discards entries gives no sign when it takes them again
		return
	}
	for _, e := range m.GetEntries() {
		bytes := len(e.GetData()) + entryOverhead
		t.sentBytes += bytes
		if !t.indexes[e.GetIndex()] {
			t.indexes[e.GetIndex()] = true
			t.dataBytes += bytes
		}
	}
	if t.sentBytes > t.passes*t.dataBytes {
		p.sim.fail("%s sent %d bytes to %s, which does not advance: its entries have %d, and %d passes are allowed",
			p.name, t.sentBytes, p.sim.member(m.GetTo()).name, t.dataBytes, t.passes)
	}
}

// readInStall makes this member miss an election with a stalled log, while clients read through every member.
func (p *process) readInStall() {
	s := p.sim
	s.after(p.stallUnderLoad()/4, func() {
		if !p.alive() {
			return
		}
		p.transfer()
		for range 24 {
			s.after(s.upTo(min(3*election, s.healAt-s.now)), func() {
				for _, other := range s.running() {
					other.read()
				}
			})
		}
	})
}
