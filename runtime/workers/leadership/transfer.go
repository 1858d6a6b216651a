package leadership

import (
	"context"
	"time"

	"go.uber.org/zap"

	"sluice/internal/event"
	"sluice/internal/text"
)

// rejoinHeartbeats is how long a transfer waits after its target was last seen disconnected. The target is probably
// campaigning by then, and raft ignores a transfer until it has heard from the leader again.
const rejoinHeartbeats = 3

// MoveLeader transfers leadership to the unfenced voter target and waits, at most the request timeout, until it leads.
// An attempt holds up all writes, so it makes only one, and only once target is connected.
//
// Rule: contract/client-api.md section 11.5.
func (c *Controller) MoveLeader(ctx context.Context, target uint64) error {
	term := c.cfg.Raft.LeaderTerm()
	if term == 0 {
		return ErrNotLeader
	}
	if x, ok := c.cfg.Network.Members().Get(target); !ok || x.IsLearner || c.conditionNow(ctx, target) == fenced {
		return ErrBadTransferee
	}
	if err := c.transfer(ctx, term, target); err != nil {
		return err
	}
	c.env.Log.Info("moved the leadership as a client has asked", zap.String("transferee-member-id", text.Hex(target)),
		event.Field(event.Handover, "{member} handed over its leadership because a client asked for that."))
	c.announceChoice(ctx)
	return nil
}

// transfer asks raft once to move the leadership of term to target, and waits until target leads. Raft aborts the
// transfer after an election timeout, but an election that has begun by then can still succeed.
func (c *Controller) transfer(ctx context.Context, term, target uint64) error {
	ctx, cancel := context.WithTimeout(ctx, c.env.RequestTimeout)
	defer cancel()
	poll := time.NewTicker(c.env.Heartbeat)
	defer poll.Stop()
	began := time.Now()
	var notBefore time.Time
	for asked := false; ; {
		changed := c.cfg.Raft.Changed()
		if c.leader() == target {
			return nil
		}
		if target != c.env.ID && c.cfg.Network.ActiveSince(target).IsZero() {
			notBefore = time.Now().Add(rejoinHeartbeats * c.env.Heartbeat)
		}
		// A target that this member cannot dial can still replicate. Raft forgets a dead one within an election timeout.
		replicates := func() bool {
			return time.Since(began) > c.env.Election+c.env.Heartbeat && c.cfg.Raft.Status().Progress[target].RecentActive
		}
		if !asked && (!time.Now().Before(notBefore) || replicates()) && c.leader() != 0 { // a follower forwards it
			if err := c.cfg.Raft.TransferIn(ctx, term, target); err != nil {
				return err
			}
			asked = true
		}
		select {
		case <-changed:
		case <-poll.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-c.cfg.Lifetime().Done():
			return context.Cause(c.cfg.Lifetime())
		}
	}
}

// HandOver transfers leadership before this member stops, so that its peers need not detect its absence. The choice
// of successor differs from etcd's; see successors.
//
// Rule: contract/operations.md section 7.
func (c *Controller) HandOver(ctx context.Context) {
	local := zap.String("local-member-id", text.Hex(c.env.ID))
	leader := zap.String("current-leader-member-id", text.Hex(c.leader()))
	switch {
	case c.cfg.Lifetime().Err() != nil:
		return
	case c.cfg.Raft.LeaderTerm() == 0:
		c.env.Log.Info("skipped leadership transfer; local server is not leader", local, leader)
		return
	case len(c.cfg.Network.Members().Voters()) <= 1:
		c.env.Log.Info("skipped leadership transfer for single voting member cluster", local, leader)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.env.RequestTimeout)
	defer cancel()
	for try, term := 0, c.cfg.Raft.LeaderTerm(); term != 0; try, term = try+1, c.cfg.Raft.LeaderTerm() {
		next := c.successors()
		if len(next) == 0 {
			c.env.Log.Warn("leadership transfer failed", local, zap.Error(ErrUnhealthy))
			return
		}
		target := next[try%len(next)].id
		to := zap.String("transferee-member-id", text.Hex(target))
		c.env.Log.Info("leadership transfer starting", local, leader, to)
		began := time.Now()
		err := c.transferOnce(ctx, term, target)
		if err == nil {
			c.env.Log.Info("leadership transfer finished", local, to, zap.Duration("took", time.Since(began)))
			return
		}
		c.env.Log.Warn("leadership transfer failed", local, to, zap.Error(err))
		if ctx.Err() != nil || c.cfg.Lifetime().Err() != nil {
			return
		}
	}
}

// transferOnce is transfer for a caller that may try again. An attempt that began any earlier could split the vote.
func (c *Controller) transferOnce(ctx context.Context, term, target uint64) error {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Raft.TransferTimeout())
	defer cancel()
	return c.transfer(ctx, term, target)
}

// ReplaceLeader tries to replace the leader of term with another voter, this one if possible. It makes one attempt
// and only logs a failure.
func (c *Controller) ReplaceLeader(ctx context.Context, term uint64) {
	target := c.env.ID
	if c.cfg.Raft.LeaderTerm() != 0 || c.cfg.Network.Members().IsLearner() || c.condition(target) >= criticalSpace {
		next := c.successors()
		if len(next) == 0 {
			return
		}
		target = next[0].id
	}
	if err := c.transferOnce(ctx, term, target); err != nil {
		c.env.Log.Warn("leadership transfer failed",
			zap.String("local-member-id", text.Hex(c.env.ID)), zap.Error(err))
	}
}
