package member

import (
	"context"

	"sluice/runtime/start/lineage"
	"sluice/stages/wire"
)

func (n *network) openLineage() (*lineage.Keeper, error) {
	m := n.m
	return lineage.Open(m.env, lineage.Config{
		Place:   lineage.Place{SnapDir: m.cfg.snapDir(), MemberID: m.boot.MemberID, ClusterID: m.boot.ClusterID},
		DataDir: m.cfg.DataDir, Created: !m.boot.Existing, Unused: m.boot.HardState.Term <= 1,
		Members: n.Members, Revision: m.apply.Revision,
		HasLeader: m.HasConnectedLeader,
		Barrier:   func(ctx context.Context) error { return m.Barrier(ctx, nil) },
		Call: func(ctx context.Context, member uint64) (err error) {
			if n.RunsSluice(member) {
				_, err = n.Call(ctx, member, lineage.Call, nil)
			}
			return err
		},
	})
}

// announce is called between the member's publication and its first client.
func (n *network) announce(ctx context.Context) error {
	if n.lineage == nil {
		return nil
	}
	return n.lineage.Announce(ctx)
}

func (n *network) explainContradiction(ctx context.Context) error {
	if n.lineage == nil {
		return nil
	}
	return n.lineage.ExplainContradiction(ctx)
}

// Superseded returns lineage.ErrSuperseded while this member refuses writes, because its cluster is a second one.
func (m *Member) Superseded() error {
	if m.net.lineage == nil {
		return nil
	}
	return m.net.lineage.Superseded()
}

// changesKeys reports whether r is one of the requests that a CORRUPT alarm would refuse.
func changesKeys(r *wire.Request) bool {
	return r.Other == nil || r.Other.GetLeaseGrant() != nil || r.Other.GetLeaseRevoke() != nil
}

// Rival reports whether a peer's lineage shows that it belongs to another cluster with the same ID.
func (n *network) Rival(description string) bool { return n.lineage.Conflicts(description) }
