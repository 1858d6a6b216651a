package leadership

import (
	"context"
	"encoding/json"
	"time"

	"sluice/internal/sleep"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
)

// commitTimer follows one entry at a time from its append to its commit.
type commitTimer struct {
	index    uint64 // of that entry; 0 for none
	appended time.Time
	previous time.Duration // what the entry before it took
}

// observe takes the leader's indexes at each heartbeat, and returns how long entries currently need to commit.
func (t *commitTimer) observe(now time.Time, commit, last uint64) time.Duration {
	switch {
	case commit >= last:
		*t = commitTimer{}
		return 0
	case t.index == 0:
		t.index, t.appended = last, now
	case commit >= t.index:
		*t = commitTimer{index: last, appended: now, previous: now.Sub(t.appended)}
	}
	return max(t.previous, now.Sub(t.appended))
}

// currentBacklog returns how long entries need to commit, or 0 if a transfer could wait for them.
func (c *Controller) currentBacklog() time.Duration {
	backlog := time.Duration(c.backlog.Load())
	if backlog < c.env.Election/2 {
		return 0
	}
	return backlog
}

// lastingBacklog is currentBacklog with a second reading, which tells a backlog from a pause that has just ended.
func (c *Controller) lastingBacklog(ctx context.Context) time.Duration {
	const settleHeartbeats = 3 // commitTimer needs two to forget a slow entry
	if c.currentBacklog() == 0 || !sleep.For(ctx, settleHeartbeats*c.env.Heartbeat) {
		return 0
	}
	return c.currentBacklog()
}

// resignation is the request of callResign. Its JSON keys are a peer protocol.
type resignation struct {
	Term uint64 `json:"term"`
	// Pause follows this handover. The followers keep it, because the next leader may not get this leader's report.
	Pause time.Duration `json:"pause"`
	// Relay makes the receiver pass it on. The leader's own calls can arrive seconds apart on an overloaded link, and
	// the followers must start their election together.
	Relay bool `json:"relay,omitempty"`
}

// resign asks the followers to replace this leader as they would a dead one, and returns its successor. Unlike a
// transfer, that does not wait until a follower has the whole log. Entries that the successor lacks were not committed,
// and the members that proposed them repeat them.
func (c *Controller) resign(ctx context.Context, term uint64, pause time.Duration) (successor uint64, err error) {
	err = c.cfg.Raft.Replace(ctx, term)
	if err != nil {
		return 0, err
	}
	c.cfg.ClearLink(term)
	ctx, cancel := context.WithTimeout(ctx, c.env.RequestTimeout)
	sent := make(chan struct{})
	defer func() {
		cancel()
		<-sent
	}()
	go func() {
		defer close(sent)
		c.sendResignation(ctx, resignation{Term: term, Pause: pause, Relay: true}, c.env.RequestTimeout)
	}()
	for {
		changed := c.cfg.Raft.Changed()
		if leader := c.leader(); leader != 0 && leader != c.env.ID {
			return leader, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// sendResignation calls the other voters. Failures do not matter while a quorum gets the request.
func (c *Controller) sendResignation(ctx context.Context, r resignation, timeout time.Duration) {
	request, _ := json.Marshal(r) // numbers and a bool
	peercall.FanOut(ctx, c.otherVoters(), timeout, func(ctx context.Context, v members.Member) error {
		if !c.cfg.Network.RunsSluice(v.ID) {
			return nil
		}
		_, err := c.cfg.Network.Call(ctx, v.ID, callResign, request)
		return err
	})
}

func (c *Controller) serveResign(request []byte) ([]byte, error) {
	var r resignation
	err := json.Unmarshal(request, &r)
	if err != nil || r.Term != c.cfg.Raft.Standing().Term {
		return nil, err
	}
	ctx, cancel := worker.UntilStop(context.Background(), c.env) // a peer call has no context
	defer cancel()
	c.handedOver.Store(&pastHandover{at: time.Now(), pause: r.Pause})
	err = c.cfg.Raft.Replace(ctx, r.Term)
	if r.Relay {
		c.sendResignation(ctx, resignation{Term: r.Term, Pause: r.Pause}, c.env.Election)
	}
	return nil, err
}
