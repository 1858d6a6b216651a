package leadership

import (
	"context"
	"time"

	"go.etcd.io/raft/v3/tracker"
	"go.uber.org/zap"

	"sluice/runtime/internal/remote"
	"sluice/runtime/internal/worker"
)

const (
	// The pause after a failed handover, in election timeouts, doubles from handoverPause to handoverPauseMax. Raft
	// accepts no proposals during an attempt.
	handoverPause    = 3
	handoverPauseMax = 24
	// stuckWarningInterval is how often a fenced leader logs that it has no successor.
	stuckWarningInterval = 30 * time.Second
)

// fenced reports whether the member id, which may be this one, is known to be fenced. A member that announces nothing
// is not: it may be etcd, which is a better leader than a fenced member.
func (c *Controller) fenced(id uint64) bool {
	status, ok := c.cfg.Board.Peer(id)
	return ok && status.Fenced
}

// fencedNow is fenced with a fresh status, if the member gives one in time.
func (c *Controller) fencedNow(ctx context.Context, id uint64) bool {
	if c.cfg.Network.RunsSluice(id) {
		ctx, cancel := context.WithTimeout(ctx, c.env.Election/2)
		defer cancel()
		_, _ = c.cfg.Board.Fetch(ctx, id) // on failure, the last status counts
	}
	return c.fenced(id)
}

// RunFencedHandover transfers leadership whenever this member is fenced and leads.
//
// A fenced member campaigns and accepts transfers like any other, because it may hold the only complete log. It then
// replicates that log until a successor has caught up. It sends no snapshot, so a follower that needs one never does.
func (c *Controller) RunFencedHandover(ctx context.Context) error {
	for {
		changed := c.cfg.Fence.Changed()
		if err := c.handOverWhileFenced(ctx); err != nil {
			return err
		}
		if err := worker.Await(ctx, c.env, changed); err != nil {
			return err
		}
	}
}

func (c *Controller) handOverWhileFenced(ctx context.Context) error {
	attempts, cancel := worker.UntilStop(ctx, c.env)
	defer cancel()
	local := zap.String("local-member-id", remote.Hex(c.env.ID))
	var warnAt time.Time
	backoff := handoverPause * c.env.Election
	for try := 0; c.cfg.Fence.Fenced(); {
		pause := c.env.Heartbeat
		switch term, next := c.cfg.Raft.LeaderTerm(), c.caughtUp(); {
		case term == 0:
			warnAt = time.Time{}
		case len(next) > 0:
			if c.handOverTo(attempts, term, next[try%len(next)]) != nil {
				pause, backoff = backoff, min(2*backoff, handoverPauseMax*c.env.Election)
			}
			try++
		case warnAt.IsZero():
			warnAt = time.Now().Add(c.env.Election)
		case time.Now().After(warnAt):
			warnAt = time.Now().Add(stuckWarningInterval)
			c.env.Log.Warn("this member is fenced but still leads, because no unfenced voter has caught up; "+
				"leases are neither renewed nor expired", local)
		}
		if err := worker.Sleep(ctx, c.env, pause); err != nil {
			return err
		}
	}
	return nil
}

// caughtUp returns the Successors that hold every committed entry.
func (c *Controller) caughtUp() (ids []uint64) {
	status := c.cfg.Raft.Status()
	for _, id := range c.Successors() {
		if p := status.Progress[id]; p.State == tracker.StateReplicate && p.Match >= status.GetCommit() {
			ids = append(ids, id)
		}
	}
	return ids
}

// handOverTo makes one attempt, unless target turns out to be fenced too.
func (c *Controller) handOverTo(ctx context.Context, term, target uint64) error {
	if c.fencedNow(ctx, target) {
		return nil
	}
	log := c.env.Log.With(
		zap.String("local-member-id", remote.Hex(c.env.ID)), zap.String("transferee-member-id", remote.Hex(target)))
	log.Info("transferring leadership because this member is fenced")
	err := c.transferOnce(ctx, term, target)
	if err != nil && ctx.Err() == nil {
		log.Warn("leadership transfer failed", zap.Error(err))
	}
	return err
}
