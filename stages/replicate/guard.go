package replicate

import (
	"context"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/mailbox"
)

// Guard is the state on which a leader based a membership change.
type Guard struct {
	Term  uint64 // that the member led
	Index uint64 // applied index at which it read the membership
	// SilentTicks is for how many ticks no message may have come from the member that the change is about.
	SilentTicks int
}

// guardedChange is a conf change that is proposed only while its guard holds.
type guardedChange struct {
	Guard
	member   uint64
	entry    *raftpb.Entry
	proposed chan bool // capacity 1
}

// ProposeGuarded proposes change if it passes Config.Check and guard still holds then, and drops it otherwise. The
// returned channel reports which, unless the stage stops first. A dropped change is never retried or forwarded.
//
// Only this stage can check the guard. Raft forwards a deposed leader's proposal to its successor, accepts a change
// once the previous one is applied, whatever that was, and replaces it with an empty entry before then.
func (s *Stage) ProposeGuarded(ctx context.Context, change *raftpb.ConfChange, guard Guard) (<-chan bool, error) {
	data, err := proto.Marshal(change)
	if err != nil {
		return nil, fmt.Errorf("encode conf change: %w", err)
	}
	g := &guardedChange{
		Guard: guard, member: change.GetNodeId(), proposed: make(chan bool, 1),
		entry: &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: data},
	}
	return g.proposed, s.intake.Sender(mailbox.Wait).Send(ctx, intake{guarded: g})
}

// guardedOutcome says whether raft has appended a guarded change.
type guardedOutcome struct {
	change   *guardedChange
	proposed bool
}

func (c *core) proposeGuarded(g *guardedChange) {
	h := c.newHeld([]*raftpb.Entry{g.entry}, 0)
	h.guard = g
	c.change(h)
}

func (c *core) guardHolds(g *guardedChange) bool {
	switch {
	case !c.leads() || c.node.BasicStatus().GetTerm() != g.Term:
		return false
	case c.confAfter > g.Index:
		return false
	case c.ticks-c.heardAt[g.member] < g.SilentTicks:
		return false
	}
	return true
}

// report records the outcome of the guarded change h.
func (c *core) report(h held, proposed bool) {
	c.out.guarded = append(c.out.guarded, guardedOutcome{h.guard, proposed})
}
