package deterministic

import (
	"bytes"
	"context"
	"errors"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/mailbox"
	shipped "sluice/runtime/member"
	"sluice/stages/replicate/peer"
	"sluice/stages/replicate/peer/ask"
	"sluice/stages/wire"
)

// link is one direction between two members. It keeps the order of messages, except for those that it delays.
type link struct {
	cutUntil time.Duration
	last     time.Duration // arrival of the newest message
}

func (s *simulation) link(from, to *member) *link {
	key := [2]string{from.name, to.name}
	if s.links[key] == nil {
		s.links[key] = &link{}
	}
	return s.links[key]
}

// transport is the shipped.Network of one process.
type transport struct{ *process }

func (transport) Run(context.Context) error     { return errors.ErrUnsupported }
func (transport) Close()                        {}
func (transport) SetMembership(peer.Membership) {}
func (transport) Sluice(uint64) bool            { return true }
func (transport) Mailboxes() []mailbox.Metered  { return nil }

func (t transport) ActiveSince(id uint64) time.Time {
	if t.sim.member(id).proc == nil {
		return time.Time{}
	}
	return time.Unix(1, 0)
}

func (transport) Call(context.Context, uint64, string, []byte) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

func (t transport) Send(id uint64, msgs []*raftpb.Message) (refused []*raftpb.Message) {
	s, to := t.sim, t.sim.member(id)
	for _, m := range msgs {
		s.trace(t.name, raftpb.MessageType_name[int32(m.GetType())]+" to "+to.name,
			m.GetTerm(), m.GetLogTerm(), m.GetIndex(), uint64(len(m.GetEntries())), m.GetCommit(), m.GetRejectHint())
		t.hideExtensions(m)
		t.checkMessage(m)
		t.checkTraffic(m)
		switch {
		case to.proc == nil && (s.refusing || s.chance(0.5)), s.chance(s.hazards.loss / 2):
			refused = append(refused, m)
			t.noteLoss(id)
		case m.GetType() == raftpb.MsgSnap:
			t.sendSnapshot(to, m)
		case m.GetType() == raftpb.MsgProp && m.GetTerm() != 0:
			t.sendBound(to, m)
		default:
			t.send(to, m, nil)
			if m.GetType() != raftpb.MsgProp && s.chance(s.hazards.duplicate) { // a proposal is sent at most once
				t.send(to, m, nil)
			}
		}
		if m.GetType() == raftpb.MsgVoteResp {
			t.crashSoon(s.hazards.crashAfterVote)
		} else if m.GetType() == raftpb.MsgReadIndex {
			t.crashSoon(s.hazards.crashInRead)
		}
	}
	return refused
}

// transmit calls arrive with the receiving process, or with nil if the message is lost.
func (t transport) transmit(to *member, arrive func(*process)) {
	s := t.sim
	l := s.link(t.member, to)
	l.last = max(l.last, s.now+s.linkDelay+s.upTo(s.latency))
	delay := l.last - s.now
	if s.chance(s.hazards.delay) {
		delay += s.upTo(3 * election)
	}
	s.after(delay, func() {
		switch {
		case t.muted || s.now < l.cutUntil || s.chance(s.hazards.loss):
			arrive(nil)
		case to.host != nil:
			arrive(to.host.accept(t.process, to.id))
		default:
			arrive(to.proc)
		}
	})
}

// send transmits m to whichever process runs when it arrives, or only to reader if that is not nil.
func (t transport) send(to *member, m *raftpb.Message, reader *process) {
	encoded := wire.AppendMessage(make([]byte, 0, wire.MessageSize(m)), m)
	t.transmit(to, func(receiver *process) {
		if receiver != nil && (reader == nil || receiver == reader) {
			receiver.do(func() error { return receiver.receive(encoded) })
		} else if t.sim.chance(0.1) {
			t.notify(peer.Input{Unreachable: to.id})
		}
	})
}

func (t transport) sendSnapshot(to *member, m *raftpb.Message) {
	index, encoded := m.GetSnapshot().GetMetadata().GetIndex(), wire.AppendMessage(nil, m)
	var database bytes.Buffer
	image, held := t.ports.Images.Image(index)
	if held {
		database.Grow(int(image.Size()) + bytes.MinRead)
		_, err := image.WriteTo(&database)
		if err = errors.Join(err, image.Close()); err != nil {
			t.sim.fail("%s cannot read snapshot %d: %v", t.name, index, err)
		}
	}
	t.transmit(to, func(receiver *process) {
		status := peer.SnapshotFailed
		if receiver != nil && held && !t.sim.tight {
			if t.sim.chance(t.sim.hazards.crashInInstall) {
				to.disk.fuse = 1 + t.sim.rng.IntN(16)
			}
			receiver.do(func() error {
				if _, err := receiver.ports.Databases.SaveDB(index, &database); err != nil {
					return err
				}
				status = peer.SnapshotDelivered
				return receiver.receive(encoded)
			})
		}
		t.notify(peer.Input{Snapshot: status, To: to.id})
	})
}

func (p *process) receive(encoded []byte) error {
	m, err := wire.DecodeMessage(encoded)
	if err != nil {
		return err
	}
	p.noteProgress(m)
	p.asItsProgram(m)
	p.hideExtensions(m)
	if t := m.GetType(); t == raftpb.MsgReadIndex {
		p.contexts[readContext(m)]--
		if _, duplicate := p.dueIndexes[readContext(m)]; !duplicate {
			p.dueIndexes[readContext(m)] = p.announced
		}
	} else if t == raftpb.MsgHeartbeatResp || t == raftpb.MsgAppResp {
		p.unread = append(p.unread, m.GetFrom())
		if t == raftpb.MsgAppResp && !m.GetReject() {
			p.stored[m.GetFrom()] = max(p.stored[m.GetFrom()], m.GetIndex())
		}
	}
	if len(m.GetEntries()) > 2 && p.sim.chance(p.sim.hazards.crashInCatchUp) {
		p.disk.fuse = 1 + p.sim.rng.IntN(4)
	}
	return p.ports.Inbox.Receive(p.sim.ctx, peer.Input{Messages: []*raftpb.Message{m}})
}

// notify delivers a connection event.
func (p *process) notify(in peer.Input) {
	p.sim.after(p.sim.upTo(p.sim.latency), func() {
		p.noteLoss(in.Unreachable)
		p.do(func() error { return p.ports.Inbox.Receive(p.sim.ctx, in) })
	})
}

// directory serves the peer requests that a member makes at its first start.
type directory struct {
	shipped.Neighbours
	members []ask.Member
	cluster uint64
}

func (d directory) Cluster(context.Context, []string) (uint64, []ask.Member, error) {
	return d.cluster, append([]ask.Member(nil), d.members...), nil
}

func (directory) Version(context.Context, []string) (server, cluster string, err error) {
	return "3.7.0", "3.7.0", nil
}

func (directory) DowngradeEnabled(context.Context, []string) (bool, error) { return false, nil }
