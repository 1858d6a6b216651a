package member

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"sluice/internal/pacer"
	"sluice/runtime/workers/fence"
	"sluice/stages/apply"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/members"
	"sluice/stages/courtesy"
	"sluice/stages/propose"
	"sluice/stages/watch"
	"sluice/stages/wire"
	"sluice/tracing"
)

// What the daemon's services ask of a member. Any goroutine may call these while the member runs.

func (m *Member) ClusterID() uint64    { return m.boot.ClusterID }
func (m *Member) MemberID() uint64     { return m.boot.MemberID }
func (m *Member) Leader() uint64       { return m.replicate.Standing().Leader }
func (m *Member) Term() uint64         { return m.replicate.Standing().Term }
func (m *Member) CommitIndex() uint64  { return m.replicate.Committed() }
func (m *Member) AppliedIndex() uint64 { return m.applied.get() }
func (m *Member) Tokens() auth.Tokens  { return m.tokens }

// Existing says whether the member was already initialised when it was opened.
func (m *Member) Existing() bool { return m.boot.Existing }

// LeaderChanged returns a channel that is closed when leader or term change after this call.
func (m *Member) LeaderChanged() <-chan struct{} { return m.replicate.Changed() }

// RaftStatus is raft's status as of its last tick.
func (m *Member) RaftStatus() raft.Status { return m.replicate.Status() }

// Learner says whether this member is a learner.
func (m *Member) Learner() bool { return m.apply.Tables().Members.IsLearner() }

// Applied waits until the published view's index is at least index.
func (m *Member) Applied(ctx context.Context, index uint64) error {
	if err := m.applied.await(ctx, index, m.stopping); err != nil {
		if ctx.Err() == nil {
			return propose.ErrStopped
		}
		return err
	}
	return nil
}

// AwaitAnnounced waits until this member has applied the writes that a follower may have acknowledged before the leader
// committed them. It needs no message on the leader, or under one that makes no announcements.
func (m *Member) AwaitAnnounced(ctx context.Context) error {
	for {
		changed := m.replicate.Changed()
		index, known := m.replicate.Announced()
		if !known {
			if err := m.Barrier(ctx, nil); !errors.Is(err, propose.ErrLeaderChanged) {
				return err
			}
			continue
		}
		term, cancel := context.WithCancel(ctx)
		go func() {
			defer cancel()
			select {
			case <-changed: // the next leader may replace those entries
			case <-term.Done():
			}
		}()
		err := m.Applied(term, index)
		cancel()
		if !errors.Is(err, context.Canceled) || ctx.Err() != nil {
			return err
		}
	}
}

// AwaitsFollowers reports whether this leader has committed nothing for a request timeout, although every voter is
// connected. None of them has then stored its announced entries, so its commit index covers every acknowledged write.
func (m *Member) AwaitsFollowers() bool {
	standing := m.replicate.Standing()
	lost := func(v members.Member) bool { return m.ActiveSince(v.ID).IsZero() }
	return standing.Leading && standing.CommittedTerm == standing.Term && m.Uncommitted() != nil &&
		!slices.ContainsFunc(m.net.Members().Voters(), lost)
}

// Propose sends r through consensus and waits for its result. A fenced member proposes no compaction: its revision
// may be wrong. admission.go lists the checks on the way.
func (m *Member) Propose(ctx context.Context, r *wire.Request, lane propose.Lane) (wire.Result, error) {
	if r.Compaction != nil && m.fence.Fenced() {
		return wire.Result{}, fence.ErrFenced
	}
	if err := m.Superseded(); err != nil && changesKeys(r) {
		return wire.Result{}, err
	}
	result, err := m.timed.Propose(ctx, r, lane)
	if result.Physical != nil {
		m.pacing.Expect(ctx, pacer.Compaction, result.Physical)
	}
	return result, err
}

// PendingBytesMax returns the current value of waiting-bytes-max.
func (m *Member) PendingBytesMax() int64 { return m.propose.Limits().WaitingBytesMax }

// Shares returns the current admission rules.
func (m *Member) Shares() *propose.Shares { return m.propose.Limits().Shares }

// Turn says who takes turns for a request of a user about a key, and with which weight; see propose.Shares.
func (m *Member) Turn(user, from string, key []byte) (who string, weight int64) {
	return m.Shares().Turn(user, from, key)
}

// Barrier returns once the published view is at least as new as the moment of the call. trip may be nil.
func (m *Member) Barrier(ctx context.Context, trip *tracing.Trip) error {
	return m.propose.Barrier(ctx, trip)
}

// View acquires the published view. The caller releases it.
func (m *Member) View() *apply.View { return m.apply.View() }

// Tables are the members, rights and alarms of the published view, which need no release.
func (m *Member) Tables() apply.Tables { return m.apply.Tables() }

// Requests are the proposals of clients, for long work to give way to: reads alone do not make it rest.
func (m *Member) Requests() *courtesy.Requests { return m.meters.requests }

// OpenWatch starts a watch stream.
func (m *Member) OpenWatch(cfg watch.StreamConfig) *watch.Stream { return m.watch.Open(cfg) }

// Leases lists the lease ids, on the leader by ascending remaining time.
func (m *Member) Leases(ctx context.Context) ([]int64, error) { return m.expire.Leases(ctx) }

// Revision returns that of the store. It never blocks.
func (m *Member) Revision() int64 { return m.apply.Revision() }

// DBSize is the database's size as of its last commit, and the quota: <= 0 means none.
func (m *Member) DBSize() (total, inUse, quota int64) {
	total, inUse = m.apply.Size()
	return total, inUse, m.backend.Quota()
}

// BufferedBytes returns the size of the changes that have been applied and are not yet in the database.
func (m *Member) BufferedBytes() int64 { return m.backend.UnflushedBytes() }

// Snapshot returns the length and the content of a consistent image of the database. The caller closes it.
// The image is checked while it is read: damage fails the call or a read, always before the end.
// On a fenced member, the call or the next read returns fence.ErrFenced.
func (m *Member) Snapshot(ctx context.Context) (int64, io.ReadCloser, error) {
	if err := m.Fenced(); err != nil {
		return 0, nil, err
	}
	size, content, err := m.apply.Download(ctx)
	if err != nil {
		return 0, nil, err
	}
	return size, m.fence.Reader(content), nil
}

// Hash is the checksum of the whole database.
func (m *Member) Hash(ctx context.Context) (uint32, error) { return m.apply.Hash(ctx) }

// Defragment rewrites the database without its free pages, while reads and writes go on. A fenced member returns
// fence.ErrFenced: its file is evidence.
func (m *Member) Defragment(ctx context.Context) error {
	if err := m.Fenced(); err != nil {
		return err
	}
	done := make(chan struct{})
	defer close(done)
	m.pacing.Expect(ctx, pacer.Defragmentation, done)
	return m.apply.Defragment(ctx)
}

// ActiveSince is when the connection to a member came up: for this member its start, zero for others.
func (m *Member) ActiveSince(id uint64) time.Time { return m.net.ActiveSince(id) }

// HasConnectedLeader reports whether this member leads or is connected to its leader. Leader alone does not tell: a
// learner does not campaign, so it remembers a leader that is gone.
func (m *Member) HasConnectedLeader() bool {
	leader := m.Leader()
	return leader != 0 && !m.ActiveSince(leader).IsZero()
}

// WarningDuration is how long an entry may take to apply without being logged.
func (m *Member) WarningDuration() time.Duration { return m.apply.WarningDuration() }

// SetWarningDuration changes it.
func (m *Member) SetWarningDuration(d time.Duration) { m.apply.SetWarningDuration(d) }
