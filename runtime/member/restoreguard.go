package member

import (
	"context"

	"sluice/runtime/restore"
	"sluice/stages/apply/members"
)

func newRestoreGuard(m *Member) *restore.Guard {
	return restore.NewGuard(m.env, restore.GuardConfig{
		ClusterID: m.boot.ClusterID, Cluster: m.cfg.Neighbours.Cluster,
		Members: func() []members.Member { return m.boot.KnownMembers(m.apply.Tables().Members) },
		Empty:   func() bool { return m.apply.Revision() <= 1 },
	})
}

// guardedPublisher makes the member ready, unless it has missed a restore.
func guardedPublisher(m *Member) runFunc {
	return func(ctx context.Context) error {
		if err := m.restoreGuard.Check(ctx); err != nil {
			return err
		}
		return m.publisher.Run(ctx)
	}
}
