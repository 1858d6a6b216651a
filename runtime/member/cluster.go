package member

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/runtime/reconfig"
	"sluice/runtime/workers/system"
	"sluice/stages/apply"
	"sluice/stages/apply/members"
	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tracing"
)

// ErrDiskStalled means that a WAL write has been in progress for longer than Config.DiskStallMax.
var ErrDiskStalled = errors.New("a WAL write is stalled")

// MoveLeader transfers leadership to the voter target, which may be this member, and returns when target leads. It
// returns context.DeadlineExceeded after the request timeout.
func (m *Member) MoveLeader(ctx context.Context, target uint64) error {
	return m.leadership.MoveLeader(ctx, target)
}

// Forgot is called by replicate when this follower has forgotten a dead leader.
func (m *Member) Forgot(uint64) { m.leadership.LeaderLost() }

// ProposeConfChange sends a membership change through consensus and waits until raft knows it. If the change does not
// pass the check, the result's Err says why. trip may be nil. A fenced member returns fence.ErrFenced.
//
// A leader that is to be removed hands over first: afterwards nobody would listen to it, and its requests would be lost.
func (m *Member) ProposeConfChange(
	ctx context.Context, cc *raftpb.ConfChange, trip *tracing.Trip,
) (wire.Result, error) {
	if err := m.Fenced(); err != nil {
		return wire.Result{}, err
	}
	// This learns whether the leader checks promotions, and brings the membership up to date. An etcd leader
	// also drops a change that arrives before it has applied the previous term's entries. A failure does no harm.
	catchUp := func() {
		wait, cancel := context.WithTimeout(ctx, m.cfg.Election)
		defer cancel()
		if m.Leader() == 0 {
			return
		}
		if reconfig.IsPromotion(cc) {
			_, _ = m.board.Fetch(wait, m.Leader())
		}
		_ = m.propose.Barrier(wait, nil)
	}
	catchUp()
	if reconfig.IsPromotion(cc) && !m.net.ActiveSince(cc.GetNodeId()).IsZero() {
		// The learner may have just started, or its volume may have filled since the last poll.
		wait, cancel := context.WithTimeout(ctx, m.cfg.Election/4)
		_, _ = m.board.Fetch(wait, cc.GetNodeId()) // etcd has no status to give
		cancel()
	}
	if err := m.changes.Early(cc); err != nil {
		return wire.Result{Err: err}, nil
	}
	if st := m.replicate.Standing(); cc.GetType() == raftpb.ConfChangeRemoveNode && cc.GetNodeId() == st.Leader {
		m.leadership.ReplaceLeader(ctx, st.Term)
		catchUp()
	}
	result, err := m.propose.ProposeConfChange(ctx, cc, trip)
	result.Err = reconfig.Recognize(result.Err)
	return result, err
}

// LearnerReady returns nil if the member id is connected and has at least 90% of this leader's log, and otherwise
// members.ErrIDNotFound or members.ErrLearnerNotReady. It returns propose.ErrNoLeader if this member does not lead or
// is stopping. A promotion does not need this call, because it is checked when it is proposed.
func (m *Member) LearnerReady(ctx context.Context, id uint64) error {
	return m.learners.CheckReady(ctx, id)
}

// AskPromote asks the leader to promote the learner id, with the permissions of token, and returns the resulting
// members. propose.ErrNoLeader means that no peer leads, or that the leader did not respond and the outcome is unknown.
func (m *Member) AskPromote(ctx context.Context, id uint64, token string) ([]members.Member, error) {
	return m.learners.Forward(ctx, id, token)
}

// probeTimeout bounds the request of Answers.
const probeTimeout = time.Second

// Answers probes the peer URLs of a prospective member. It returns the cluster ID of the server that responds, if
// any.
func (m *Member) Answers(ctx context.Context, urls []string) (cluster uint64, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	cluster, _, err := m.cfg.Neighbours.Cluster(ctx, urls)
	return cluster, err == nil
}

// RunsSluice reports whether the peer id is connected and has identified itself as Sluice. A disconnected peer does
// not count, because it may restart as etcd on the same data directory.
func (m *Member) RunsSluice(id uint64) bool {
	return m.net.RunsSluice(id)
}

// Stalled returns ErrDiskStalled while a WAL write is stalled. Health probes should then direct clients elsewhere. If
// the other voters are slow too, that takes until requests time out.
func (m *Member) Stalled() error {
	if m.disk.Stalled() {
		return ErrDiskStalled
	}
	return nil
}

// CutOff returns an error while this voter cannot dial its leader. It may still replicate, but cannot renew leases.
func (m *Member) CutOff() error { return m.service.CutOff() }

// Removed reports whether this member was removed from a cluster that carries on without it. It is about to stop.
func (m *Member) Removed() bool { return m.leadership.Removed() }

// Uncommitted returns an error while writes time out, although there is a leader.
func (m *Member) Uncommitted() error { return m.service.Uncommitted() }

// StallChanged returns a channel that is closed at the next change of Stalled.
func (m *Member) StallChanged() <-chan struct{} { return m.disk.Changed() }

// AlarmProposer is the part of a Member that RaiseNoSpace uses.
type AlarmProposer interface {
	MemberID() uint64
	Tables() apply.Tables
	DBSize() (total, inUse, quota int64)
	Propose(ctx context.Context, r *wire.Request, lane propose.Lane) (wire.Result, error)
}

// RaiseNoSpace activates m's NOSPACE alarm, unless it is active, and waits until it is applied.
func RaiseNoSpace(ctx context.Context, m AlarmProposer, log *zap.Logger) error {
	alarms := system.Alarms{Member: m, Log: log, Largest: zap.Skip}
	if member, ok := m.(*Member); ok {
		alarms.Largest = member.largestPrefixes
	}
	return alarms.RaiseNoSpace(ctx)
}
