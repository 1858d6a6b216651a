package replicate

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"sluice/stages/wire"
)

// Change is a membership change that is about to be given to raft, for Config.Check. No earlier change in this member's
// log is unapplied. On the leader, the change therefore takes effect on the membership that apply has published.
type Change struct {
	ConfChange *raftpb.ConfChange
	Leader     uint64
	Forwarded  bool // by another member

	// Followers is nil unless this member leads. It includes the learners.
	Followers map[uint64]Follower
	Last      uint64 // index of the leader's last entry that is durable or committed
	Stored    uint64 // index of its last entry that is durable
	Committed uint64 // the leader's commit index, or its announced one, when the change became due
	// Overdue means that the followers have had an election timeout to respond. The check must not wait any longer.
	Overdue bool
}

// Follower is what a leader knows about another member.
type Follower struct {
	Match     uint64 // index of the last entry that it has acknowledged
	Responded bool   // to a heartbeat or an append, since the change became due
}

// errNotInTime denies a forwarded change that was held for too long. The text is etcd's, and installers retry after it.
var errNotInTime = errors.New("etcdserver: unhealthy cluster")

// review is the period in which a leader waits for its followers' responses before it decides on a change.
type review struct {
	term      uint64 // 0 if none has begun
	began     int    // in ticks
	responses uint64 // core.responses at that time
	committed uint64 // Change.Committed
}

// change is the only way for a membership change to reach raft, whoever has asked for it. The change is proposed,
// refused, or held until it can be checked.
func (c *core) change(h held) {
	early, unled := c.early(h.entries), c.unled()
	switch {
	case h.guard != nil && (early || unled || !c.guardHolds(h.guard)):
		c.report(h, false)
	case early && h.from == 0:
		c.refuse(h.entries, Pending)
	case early || unled:
		h.review = review{}
		c.holdOrDrop(h)
	default:
		c.decide(h)
	}
}

// early reports whether entries are a membership change that must wait, because an earlier one may be unapplied. A
// leader's raft would replace it with an empty entry, and a follower would check it against an outdated membership.
func (c *core) early(entries []*raftpb.Entry) bool {
	switch {
	case !changesConf(entries):
		return false
	case c.leads():
		return c.confStepped || c.log.applied < c.confAfter || !c.stoodUp()
	}
	return c.log.applied < min(c.confAfter, c.log.last()) // a new leader may have removed that entry
}

// decide checks a change that is due.
func (c *core) decide(h held) {
	if term := c.node.BasicStatus().GetTerm(); h.review.term != term {
		h.review = review{term: term, began: c.ticks, responses: c.responses, committed: max(c.commit, c.announced)}
	}
	change := c.describe(h)
	wait, err := c.check(change)
	switch {
	case wait && !change.Overdue:
		c.holdOrDrop(h)
	case wait:
		panic("replicate: the check waits for an overdue membership change")
	case err != nil:
		c.deny(h, err)
	default:
		c.proposeChange(h)
	}
}

func (h held) confChange() *raftpb.ConfChange {
	change := &raftpb.ConfChange{}
	if err := proto.Unmarshal(h.entries[0].GetData(), change); err != nil {
		panic(fmt.Sprintf("replicate: decode a membership change: %v", err)) // admissible has decoded those of peers
	}
	return change
}

func (c *core) describe(h held) Change {
	change := Change{
		ConfChange: h.confChange(), Leader: c.node.BasicStatus().Lead, Forwarded: h.from != 0,
		Overdue: !c.underReview(h),
	}
	if !c.leads() {
		return change
	}
	change.Followers, change.Committed = map[uint64]Follower{}, h.review.committed
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id == c.set.ID {
			change.Last, change.Stored = max(p.Match, c.commit), p.Match
		} else {
			change.Followers[id] = Follower{Match: p.Match, Responded: c.respondedAt[id] > h.review.responses}
		}
	})
	return change
}

// underReview reports whether the followers still have time to respond before h is decided.
func (c *core) underReview(h held) bool {
	return h.review.term != 0 && c.ticks-h.review.began <= c.set.ElectionTicks
}

// noteResponse records that a follower both receives this leader's messages and reaches it.
func (c *core) noteResponse(m *raftpb.Message) {
	if t := m.GetType(); (t == raftpb.MsgHeartbeatResp || t == raftpb.MsgAppResp) && m.GetTerm() == c.standing.Term {
		c.responses++
		c.respondedAt[m.GetFrom()] = c.responses
	}
}

func (c *core) proposeChange(h held) {
	err := c.step(h.entries, h.from)
	c.confStepped = c.confStepped || err == nil
	switch {
	case h.guard != nil:
		c.report(h, err == nil)
	case err != nil && h.from == 0:
		c.refuse(h.entries, Overloaded)
	}
}

// deny tells the proposer why its change was not proposed.
//
// Raft has no response to a proposal, so another member gets a MsgReadIndexResp without entries, which raft ignores in
// every state. It goes only to a member that has added fields of its own to the change. etcd and older releases add
// none, and their request times out, as it does when raft drops it.
func (c *core) deny(h held, why error) {
	switch change := h.confChange(); {
	case h.guard != nil:
		c.report(h, false)
	case h.from == 0:
		c.out.results = append(c.out.results, wire.Result{ID: change.GetId(), Err: why})
	case len(change.ProtoReflect().GetUnknown()) > 0:
		c.send(&raftpb.Message{
			Type: raftpb.MsgReadIndexResp.Enum(), From: new(c.set.ID), To: new(h.from), Reject: new(true),
			Index: change.Id, Context: []byte(why.Error()),
		})
	}
}

// isDenial reports whether m comes from deny.
func isDenial(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgReadIndexResp && m.GetReject() && len(m.GetEntries()) == 0
}

// denied completes the request that m denies. Only the text of the error has travelled.
func (c *core) denied(m *raftpb.Message) {
	c.out.results = append(c.out.results, wire.Result{ID: m.GetIndex(), Err: errors.New(string(m.GetContext()))})
}

// changesConf reports whether entries are a membership change, which etcd and Sluice both propose alone.
func changesConf(entries []*raftpb.Entry) bool { return entries[0].GetType() == raftpb.EntryConfChange }
