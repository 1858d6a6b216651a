package member

import (
	"context"

	"sluice/runtime/start/compat"
	"sluice/stages/apply/members"
)

// oldPeerWatcher ends a member whose peers have started after it with an etcd that is too old.
func oldPeerWatcher(m *Member) runFunc {
	return func(ctx context.Context) error {
		return compat.Watch(ctx, m.env, m.cfg.Neighbours, m.boot.ClusterID,
			func() *members.Table { return m.apply.Tables().Members })
	}
}
