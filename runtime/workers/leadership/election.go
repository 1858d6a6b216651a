package leadership

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"sluice/runtime/workers/worker"
)

const (
	// advanceWindow is how long after the start the first election can be brought forward.
	advanceWindow = 5 * time.Second
	advancePoll   = 50 * time.Millisecond
	// advanceTicksLeft leaves time for an existing leader's heartbeat to arrive.
	advanceTicksLeft = 2

	// Failover campaigns are staggered in steps of the election timeout divided by stepsPerElection.
	stepsPerElection = 40
	stepMin          = 20 * time.Millisecond
)

// RunTickAdvance skips most of the first election timeout once a quorum of voters is connected.
//
// Rule: contract/disk-and-peer.md section 12, --initial-election-tick-advance.
func (c *Controller) RunTickAdvance(ctx context.Context) error {
	if !c.cfg.TickAdvance || len(c.cfg.Network.Members().Voters()) <= 1 {
		return nil
	}
	poll := time.NewTicker(advancePoll)
	defer poll.Stop()
	for range int(advanceWindow / advancePoll) {
		if err := worker.Await(ctx, c.env, poll.C); err != nil {
			return err
		}
		if c.cfg.Network.QuorumFor(0) {
			electionTicks := int(c.env.Election / c.env.Heartbeat)
			return c.cfg.Raft.Advance(ctx, max(electionTicks-advanceTicksLeft, 0))
		}
	}
	return nil
}

// CanFailOver reports whether the dead leader can be replaced before the election timeout. This member must be a
// voter, and the connected Sluice voters must form a quorum: etcd members withhold their votes until the timeout.
func (c *Controller) CanFailOver(dead uint64) bool {
	table := c.cfg.Network.Members()
	if table.IsLearner() {
		return false
	}
	voters, capable := table.Voters(), 0
	for _, v := range voters {
		if v.ID == c.env.ID || v.ID != dead && c.cfg.Network.RunsSluice(v.ID) {
			capable++
		}
	}
	return capable > len(voters)/2
}

// LeaderLost tells RunFailover that raft has forgotten a dead leader. It never blocks.
func (c *Controller) LeaderLost() { c.leaderLost.Notify() }

// RunFailover campaigns when the leader's process has died.
//
// The leader's connections break and its address refuses new ones. Every follower sees this right after the leader's
// last message and forgets the leader, which by itself starts no election. Each follower then waits its rank among the
// live voters times a step, plus jitter, and asks for pre-votes. The request can reach peers that have not yet
// forgotten the leader and ignore it, so it is repeated after each full round. That cancels nothing: replicate settles
// on one candidate and starts at most one term. If that election fails, raft's own timeout takes over.
func (c *Controller) RunFailover(ctx context.Context) error {
	return worker.Each(ctx, c.env, c.leaderLost, c.campaign)
}

func (c *Controller) campaign(ctx context.Context) error {
	rank, live := c.rank()
	if rank < 0 {
		return nil
	}
	step := max(c.env.Election/stepsPerElection, stepMin)
	limit := time.NewTimer(c.env.Election)
	defer limit.Stop()
	for wait := time.Duration(rank) * step; ; wait = time.Duration(live) * step {
		turn := time.NewTimer(wait + rand.N(step/2))
		for waiting := true; waiting; {
			changed := c.cfg.Raft.Changed()
			if c.leader() != 0 {
				turn.Stop()
				return nil
			}
			select {
			case <-turn.C:
				waiting = false
			case <-changed:
			case <-limit.C:
				turn.Stop()
				return nil
			case <-ctx.Done():
				turn.Stop()
				return ctx.Err()
			}
		}
		if err := c.cfg.Raft.Campaign(ctx, c.cfg.Raft.Standing().Term); err != nil {
			return fmt.Errorf("campaign after leader failure: %w", err)
		}
	}
}

// rank returns this member's position among the connected voters, or -1 if it is not a voter, and their number. They
// are ordered by condition, then by ID.
func (c *Controller) rank() (rank, live int) {
	var ids []uint64
	for _, v := range c.cfg.Network.Members().Voters() {
		if v.ID == c.env.ID || !c.cfg.Network.ActiveSince(v.ID).IsZero() {
			ids = append(ids, v.ID)
		}
	}
	slices.SortStableFunc(ids, func(a, b uint64) int { return cmp.Compare(c.condition(a), c.condition(b)) })
	return slices.Index(ids, c.env.ID), len(ids)
}
