package quota

import (
	"context"

	"sluice/stages/apply"
	"sluice/stages/apply/auth"
	"sluice/stages/wire"
)

// denied reports whether apply will deny r for lack of permission. A later change of permissions cannot rescue r,
// because it outdates r's auth revision.
func (g *Guard) denied(ctx context.Context, r *wire.Request) (bool, error) {
	if g.cfg.Auth == nil || r.Put == nil && r.DeleteRange == nil && r.Txn == nil {
		return false, nil
	}
	table := g.cfg.Auth()
	if r.AuthRevision > table.Revision() { // a signed token can be ahead of this member
		if err := g.cfg.Barrier(ctx, nil); err != nil {
			return false, err
		}
		table = g.cfg.Auth()
	}
	who := auth.Identity{User: r.Username, Revision: r.AuthRevision}
	switch {
	case !table.Enabled():
		return false, nil
	case r.Put != nil:
		return apply.MayPut(table, emptyLeases{}, r.Put, who) != nil, nil
	case r.DeleteRange != nil:
		return apply.MayDelete(table, r.DeleteRange, who) != nil, nil
	}
	return apply.MayTxn(table, emptyLeases{}, r.Txn, who) != nil, nil
}

// emptyLeases leaves a lease's keys out of the check. They can change before apply, and the write would then succeed
// without having been counted.
type emptyLeases struct{}

func (emptyLeases) Keys(int64, func(string) bool) {}
