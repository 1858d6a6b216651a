package member

import (
	"context"

	"sluice/stages/apply/members"
)

// Fenced returns fence.ErrFenced, wrapped with the reason, while this member's data cannot be trusted. Nothing that
// comes from its data may then reach a client. It costs one atomic load while the member is not fenced.
func (m *Member) Fenced() error { return m.fence.Err() }

// FenceChanged returns a channel that is closed at the next change of Fenced.
func (m *Member) FenceChanged() <-chan struct{} { return m.fence.Changed() }

// CheckAdd returns members.ErrTooManyLearners if the addition of added must not be proposed, because it exceeds the
// learner limit of some member. An addition does not need this call, because it is checked when it is proposed.
func (m *Member) CheckAdd(ctx context.Context, added members.Member) error {
	if m.checkLearnerLimit(m.Tables().Members, added) == nil {
		return nil
	}
	if err := m.Barrier(ctx, nil); err != nil { // the membership may be outdated
		return err
	}
	return m.checkLearnerLimit(m.Tables().Members, added)
}
