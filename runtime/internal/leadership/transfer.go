package leadership

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3/tracker"
	"go.uber.org/zap"

	"sluice/runtime/internal/remote"
)

// MoveLeader transfers leadership to the unfenced voter target and waits, at most the request timeout, until it leads.
//
// Rule: contract/client-api.md section 11.5.
func (c *Controller) MoveLeader(ctx context.Context, target uint64) error {
	term := c.cfg.Raft.LeaderTerm()
	if term == 0 {
		return ErrNotLeader
	}
	if x, ok := c.cfg.Network.Members().Get(target); !ok || x.IsLearner || c.fencedNow(ctx, target) {
		return ErrBadTransferee
	}
	return c.transfer(ctx, term, target)
}

// transfer waits until target leads. Raft aborts a transfer after an election timeout, so the request is repeated
// while term lasts or this member leads. It does not disturb another member that leads a later term.
func (c *Controller) transfer(ctx context.Context, term, target uint64) error {
	ctx, cancel := context.WithTimeout(ctx, c.env.RequestTimeout)
	defer cancel()
	retry := time.NewTicker(c.env.Election + c.env.Heartbeat)
	defer retry.Stop()
	send := true
	for {
		changed := c.cfg.Raft.Changed()
		if c.leader() == target {
			return nil
		}
		if send && c.leader() != 0 { // a follower forwards the request
			if err := c.cfg.Raft.TransferIn(ctx, max(term, c.cfg.Raft.LeaderTerm()), target); err != nil {
				return err
			}
		}
		send = false
		select {
		case <-changed:
		case <-retry.C:
			send = true
		case <-ctx.Done():
			return ctx.Err()
		case <-c.cfg.Lifetime().Done():
			return context.Cause(c.cfg.Lifetime())
		}
	}
}

// HandOver transfers leadership before this member stops, so that its peers need not detect its absence. The choice
// of successor differs from etcd's; see Successors.
//
// Rule: contract/operations.md section 7.
func (c *Controller) HandOver(ctx context.Context) {
	local := zap.String("local-member-id", remote.Hex(c.env.ID))
	leader := zap.String("current-leader-member-id", remote.Hex(c.leader()))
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
		next := c.Successors()
		if len(next) == 0 {
			c.env.Log.Warn("leadership transfer failed", local, zap.Error(ErrUnhealthy))
			return
		}
		target := next[try%len(next)]
		to := zap.String("transferee-member-id", remote.Hex(target))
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

// transferOnce limits transfer to a single attempt. A second one that began too early would split the vote.
func (c *Controller) transferOnce(ctx context.Context, term, target uint64) error {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Raft.TransferTimeout())
	defer cancel()
	return c.transfer(ctx, term, target)
}

// Successors returns the connected, unfenced voters that could replace the leader, ordered by longest log (known only
// on the leader), then by oldest connection. etcd considers only the connection, so it can pick a member that has a
// stalled disk or is still catching up. Raft's RecentActive is of no use here: it is reset once per election timeout.
func (c *Controller) Successors() (ids []uint64) {
	type candidate struct {
		id    uint64
		match uint64
		since time.Time
	}
	var list []candidate
	progress, leader := c.cfg.Raft.Status().Progress, c.leader()
	for _, v := range c.cfg.Network.Members().Voters() {
		p, since := progress[v.ID], c.cfg.Network.ActiveSince(v.ID)
		if v.ID != c.env.ID && v.ID != leader && p.State != tracker.StateSnapshot && !since.IsZero() && !c.fenced(v.ID) {
			list = append(list, candidate{v.ID, p.Match, since})
		}
	}
	slices.SortStableFunc(list, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.match, a.match), a.since.Compare(b.since))
	})
	for _, c := range list {
		ids = append(ids, c.id)
	}
	return ids
}

// ReplaceLeader tries to replace the leader of term with another voter, this one if possible. It makes one attempt
// and only logs a failure.
func (c *Controller) ReplaceLeader(ctx context.Context, term uint64) {
	target := c.env.ID
	if c.cfg.Raft.LeaderTerm() != 0 || c.cfg.Network.Members().IsLearner() || c.cfg.Fence.Fenced() {
		next := c.Successors()
		if len(next) == 0 {
			return
		}
		target = next[0]
	}
	if err := c.transferOnce(ctx, term, target); err != nil {
		c.env.Log.Warn("leadership transfer failed",
			zap.String("local-member-id", remote.Hex(c.env.ID)), zap.Error(err))
	}
}
