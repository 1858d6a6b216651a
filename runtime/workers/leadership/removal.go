package leadership

import (
	"context"
	"time"

	"sluice/runtime/workers/worker"
)

const (
	// removedGrace is the minimum time that a removed member keeps running. A client may be waiting for its response,
	// and its peers for the commit index.
	removedGrace = time.Second
	// removedPoll is how often it then checks whether it may exit.
	removedPoll = 100 * time.Millisecond
)

// RunRemoval returns ErrRemoved after this member is removed. Raft lets a removed leader keep leading, so it transfers
// leadership first.
//
// It waits until a peer knows of the removal. A peer that has not seen the commit still counts this member and may
// need its vote.
func (c *Controller) RunRemoval(ctx context.Context) error {
	if err := worker.Await(ctx, c.env, c.cfg.Removed); err != nil {
		return err
	}
	c.removed.Store(true)
	c.env.Log.Warn("data-dir used by this member must be removed")
	warned := false
	for wait := removedGrace; ; wait = removedPoll {
		if term := c.cfg.Raft.LeaderTerm(); term != 0 {
			c.ReplaceLeader(ctx, term)
		}
		if err := worker.Sleep(ctx, c.env, wait); err != nil {
			return err
		}
		if c.removalKnown() {
			return ErrRemoved
		}
		if !warned {
			warned = true
			c.env.Log.Warn("this member was removed, and votes until the others have a leader")
		}
	}
}

// Removed reports whether this member was removed from a cluster that carries on without it. It is about to exit.
func (c *Controller) Removed() bool { return c.removed.Load() && c.removalKnown() }

// removalKnown reports whether a peer knows of this member's removal: the peer leads, or has rejected this member.
func (c *Controller) removalKnown() bool {
	leader := c.leader()
	return c.cfg.Network.Rejected() || leader != 0 && leader != c.env.ID
}
