package runtime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3/tracker"
	"go.uber.org/zap"

	"sluice/stages/apply/members"
)

// ErrNotLeader refuses what only the leader does.
var ErrNotLeader = errors.New("etcdserver: not leader")

// ErrBadTransferee refuses to hand leadership to a member that cannot lead.
var ErrBadTransferee = errors.New("etcdserver: bad leader transferee")

// ErrUnhealthy: no voter is connected that could lead.
var ErrUnhealthy = errors.New("etcdserver: unhealthy cluster")

// MoveLeader hands leadership to the voter target and returns when it leads, nil at once if it is this member. It
// waits at most the request timeout: context.DeadlineExceeded.
//
// Rule: contract/client-api.md section 11.5.
func (m *Member) MoveLeader(ctx context.Context, target uint64) error {
	term := m.leaderTerm()
	if term == 0 {
		return ErrNotLeader
	}
	if x, ok := m.net.members().Get(target); !ok || x.IsLearner {
		return ErrBadTransferee
	}
	return m.transfer(ctx, term, target)
}

// transfer hands leadership to target and waits until it leads. raft gives a transfer up after an election timeout:
// it is asked again while term lasts or this member leads. Another member that leads a later term is left alone.
func (m *Member) transfer(ctx context.Context, term, target uint64) error {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.requestTimeout())
	defer cancel()
	again := time.NewTicker(m.cfg.Election + m.cfg.Heartbeat)
	defer again.Stop()
	ask := true
	for {
		changed := m.replicate.Changed()
		if m.Leader() == target {
			return nil
		}
		if ask && m.Leader() != 0 { // a follower passes the wish on
			if err := m.replicate.TransferIn(ctx, max(term, m.leaderTerm()), target); err != nil {
				return err
			}
		}
		ask = false
		select {
		case <-changed:
		case <-again.C:
			ask = true
		case <-ctx.Done():
			return ctx.Err()
		case <-m.loops.ctx.Done():
			return context.Cause(m.loops.ctx)
		}
	}
}

// handOver gives leadership away before this member stops, so that the others need not find out that it is gone.
//
// Rule: contract/operations.md section 7, but for the choice of the successor: see successors.
func (m *Member) handOver(ctx context.Context) {
	local := zap.String("local-member-id", hex(m.boot.local))
	leader := zap.String("current-leader-member-id", hex(m.Leader()))
	switch {
	case m.loops.ctx.Err() != nil:
		return
	case m.leaderTerm() == 0:
		m.log.Info("skipped leadership transfer; local server is not leader", local, leader)
		return
	case len(m.net.members().Voters()) <= 1:
		m.log.Info("skipped leadership transfer for single voting member cluster", local, leader)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, m.cfg.requestTimeout())
	defer cancel()
	for try, term := 0, m.leaderTerm(); term != 0; try, term = try+1, m.leaderTerm() {
		next := m.successors()
		if len(next) == 0 {
			m.log.Warn("leadership transfer failed", local, zap.Error(ErrUnhealthy))
			return
		}
		target := next[try%len(next)]
		to := zap.String("transferee-member-id", hex(target))
		m.log.Info("leadership transfer starting", local, leader, to)
		began := time.Now()
		err := m.transferOnce(ctx, term, target)
		if err == nil {
			m.log.Info("leadership transfer finished", local, to, zap.Duration("took", time.Since(began)))
			return
		}
		m.log.Warn("leadership transfer failed", local, to, zap.Error(err))
		if ctx.Err() != nil || m.loops.ctx.Err() != nil {
			return
		}
	}
}

// transferOnce is transfer for as long as raft tries it.
func (m *Member) transferOnce(ctx context.Context, term, target uint64) error {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.Election)
	defer cancel()
	return m.transfer(ctx, term, target)
}

// successors are the connected voters that could take the place of the leader, the best first: on the leader who has
// the longest log, among equals who has been connected for longest. The reference looks at the connection alone, and
// hands over to a member whose disk does not answer or that is still catching up. raft's RecentActive says nothing
// here: it is false for everybody once per election timeout.
func (m *Member) successors() (ids []uint64) {
	type candidate struct {
		id    uint64
		match uint64
		since time.Time
	}
	var list []candidate
	progress, leader := m.replicate.Status().Progress, m.Leader()
	for _, v := range m.net.members().Voters() {
		p, since := progress[v.ID], m.net.activeSince(v.ID)
		if v.ID != m.boot.local && v.ID != leader && p.State != tracker.StateSnapshot && !since.IsZero() {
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

// replaceLeader tries to replace the leader of term with another voter, this one if possible. It waits at most an
// election timeout; Leader shows whether it succeeded.
func (m *Member) replaceLeader(ctx context.Context, term uint64) {
	target := m.boot.local
	if m.leaderTerm() != 0 || m.net.members().IsLearner() {
		next := m.successors()
		if len(next) == 0 {
			return
		}
		target = next[0]
	}
	if err := m.transferOnce(ctx, term, target); err != nil {
		m.log.Warn("leadership transfer failed", zap.String("local-member-id", hex(m.boot.local)), zap.Error(err))
	}
}

// removedGrace is how long a member lives on at least that has been removed: the caller may wait for its answer here,
// and the others for the news. succeededPoll is how often a removed leader looks whether they have a new one.
const (
	removedGrace  = time.Second
	succeededPoll = 100 * time.Millisecond
)

// removed is called by apply when an entry has taken this member out of its cluster.
func (m *Member) removed() { poke(m.expelled) }

// leaveCluster is the worker that ends a member that was removed. raft lets a leader lead on that is no member any
// more, so it hands over first.
//
// It stays until it knows that the others can do without it: who has not heard that the removal is committed still
// counts this member, and may need its vote.
func (m *Member) leaveCluster(ctx context.Context) error {
	select {
	case <-m.expelled:
	case <-ctx.Done():
		return ctx.Err()
	case <-m.stopping:
		return nil
	}
	m.log.Warn("data-dir used by this member must be removed")
	if term := m.leaderTerm(); term != 0 {
		m.replaceLeader(ctx, term)
	}
	warned := false
	for wait := removedGrace; ; wait = succeededPoll {
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		case <-m.stopping:
			timer.Stop()
			return nil
		}
		if m.dispensable() {
			return ErrRemoved
		}
		if !warned {
			warned = true
			m.log.Warn("this member was removed, and votes until the others have a leader")
		}
		if term := m.leaderTerm(); term != 0 {
			m.replaceLeader(ctx, term)
		}
	}
}

// dispensable says of a removed member that another one knows of the removal: it leads, or it has refused this one.
func (m *Member) dispensable() bool {
	leader := m.Leader()
	return m.net.refused.Load() || leader != 0 && leader != m.boot.local
}

// ErrRemoved ends a member that is no longer in its cluster.
var ErrRemoved = errors.New("the member has been permanently removed from the cluster")

const (
	// advanceWait is for how long the connections of a member that starts may hasten its first election, and
	// advancePoll how often is looked at them.
	advanceWait = 5 * time.Second
	advancePoll = 50 * time.Millisecond
	// advanceLeaves is how many ticks are left, so that the heartbeat of a leader that there is can come in time.
	advanceLeaves = 2
)

// hastenElection lets most of the first election timeout pass at once when a quorum of the voters is connected.
//
// Rule: contract/disk-and-peer.md section 12, --initial-election-tick-advance.
func (m *Member) hastenElection(ctx context.Context) error {
	if !m.cfg.TickAdvance || len(m.net.members().Voters()) <= 1 {
		return nil
	}
	poll := time.NewTicker(advancePoll)
	defer poll.Stop()
	for range int(advanceWait / advancePoll) {
		select {
		case <-poll.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-m.stopping:
			return nil
		}
		if m.net.QuorumFor(0) {
			return m.replicate.Advance(ctx, max(m.cfg.electionTicks()-advanceLeaves, 0))
		}
	}
	return nil
}

// Failover. When the process of the leader dies, its connections break and its address refuses new ones: every
// follower learns of that at once, behind the leader's last message, and forgets it. That alone starts no
// election, and if all campaigned together the vote would split. So each waits for its turn: its rank among the live
// voters, times a step, and some jitter. The first one may be too early for the others to have forgotten the leader,
// which they then still vote for; so whoever finds no leader after a whole round campaigns again, until raft's own
// election timeout is near.
const (
	succeedStep    = 40 // a step is this part of the election timeout
	succeedStepMin = 20 * time.Millisecond
)

// Forgot is called by replicate when this follower has forgotten its leader.
func (m *Member) Forgot(uint64) { poke(m.forgotten) }

// succeedLeader is the worker that stands for election in the place of a leader that has died.
func (m *Member) succeedLeader(ctx context.Context) error {
	for {
		select {
		case <-m.forgotten:
		case <-ctx.Done():
			return ctx.Err()
		case <-m.stopping:
			return nil
		}
		if err := m.campaign(ctx); err != nil {
			return err
		}
	}
}

func (m *Member) campaign(ctx context.Context) error {
	rank, live := m.rank()
	if rank < 0 {
		return nil
	}
	step := max(m.cfg.Election/succeedStep, succeedStepMin)
	limit := time.NewTimer(m.cfg.Election)
	defer limit.Stop()
	for wait := time.Duration(rank) * step; ; wait = time.Duration(live) * step {
		turn := time.NewTimer(wait + rand.N(step/2))
		for waiting := true; waiting; {
			changed := m.replicate.Changed()
			if m.Leader() != 0 {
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
		if err := m.replicate.Campaign(ctx, m.Term()); err != nil {
			return fmt.Errorf("campaign in place of a leader that has died: %w", err)
		}
	}
}

// rank is this member's place among the voters that are connected, by id, and how many there are; -1: it has no
// vote.
func (m *Member) rank() (rank, live int) {
	var ids []uint64
	for _, v := range m.net.members().Voters() {
		if v.ID == m.boot.local || !m.net.activeSince(v.ID).IsZero() {
			ids = append(ids, v.ID)
		}
	}
	return slices.Index(ids, m.boot.local), len(ids)
}

// succeeds says whether a leader whose process has died may be succeeded without waiting for the election timeout:
// only if this member votes and the live members that do the same are a quorum. Members of etcd keep the leader for
// an election timeout, and would refuse their votes.
func (n *network) succeeds(gone uint64) bool {
	table, alike := n.members(), 0
	if table.IsLearner() {
		return false
	}
	voters := table.Voters()
	for _, v := range voters {
		if v.ID == n.m.boot.local || v.ID != gone && n.outer.Sluice(v.ID) && !n.activeSince(v.ID).IsZero() {
			alike++
		}
	}
	return alike > len(voters)/2
}

// members is the newest membership.
func (n *network) members() *members.Table { return n.table.Load() }
