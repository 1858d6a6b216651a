package member

import (
	"context"

	"sluice/runtime/workers/health"
	"sluice/stages/apply/members"
)

// Fenced returns fence.ErrFenced, wrapped with the reason, while this member's data cannot be trusted. Nothing that
// comes from its data may then reach a client. It costs one atomic load while the member is not fenced.
func (m *Member) Fenced() error { return m.fence.Err() }

// FenceChanged returns a channel that is closed at the next change of Fenced.
func (m *Member) FenceChanged() <-chan struct{} { return m.fence.Changed() }

// PeerFenced reports whether the member id has announced that it is fenced.
func (m *Member) PeerFenced(id uint64) bool { return m.workers.PeerFenced(id) }

// Health describes the cluster as this member sees it. It does not wait for peers.
func (m *Member) Health() health.Cluster { return m.workers.Health() }

// RefreshHealth brings Health up to date for the peer id, if that has just connected or was not live.
func (m *Member) RefreshHealth(ctx context.Context, id uint64) { m.workers.Refresh(ctx, id) }

// CheckAdd returns members.ErrTooManyLearners if the addition of added must not be proposed, because it exceeds the
// learner limit of some member. An addition does not need this call, because it is checked when it is proposed.
func (m *Member) CheckAdd(ctx context.Context, added members.Member) error {
	if m.workers.CheckLearnerLimit(m.Tables().Members, added) == nil {
		return nil
	}
	if err := m.Barrier(ctx, nil); err != nil { // the membership may be outdated
		return err
	}
	return m.workers.CheckLearnerLimit(m.Tables().Members, added)
}

// RequestArchiveBase asks the cluster to archive a base snapshot now. It returns the index of a log entry; the
// request is fulfilled once the health of a member shows a base with at least that index.
func (m *Member) RequestArchiveBase(ctx context.Context) (index uint64, err error) {
	return m.workers.RequestArchiveBase(ctx)
}
