package rpc

import (
	"bytes"
	"context"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/stages/wire"
)

// peerIdentifier is an optional extension of Member. Without it, every other member is assumed to run etcd.
type peerIdentifier interface {
	// RunsSluice reports whether the peer id is known to run Sluice now.
	RunsSluice(id uint64) bool
}

// checkSafeForEtcd refuses a transaction that could crash an etcd member, unless every member runs Sluice.
// It first applies checkBeforeOlderEtcd.
//
// etcd's duplicate key check overlooks deletes without an upper bound. If a transaction deletes a key that way and
// then puts it, etcd panics when the put needs the old value or lease. Otherwise it loses the key in a compaction
// at that revision. The opposite order is harmless.
func (s *Server) checkSafeForEtcd(ctx context.Context, r *wire.TxnRequest) error {
	if err := s.checkBeforeOlderEtcd(ctx, r); err != nil {
		return err
	}
	if _, found := putAfterOpenDelete(r, nil); !found {
		return nil
	}
	// A lagging member may not have applied the addition of an etcd member yet.
	if err := s.m.Barrier(ctx, nil); err != nil {
		return err
	}
	peers, canIdentify := s.m.(peerIdentifier)
	for _, m := range s.m.Tables().Members.List() {
		if m.ID != s.m.MemberID() && (!canIdentify || !peers.RunsSluice(m.ID)) {
			return rpctypes.ErrGRPCDuplicateKey
		}
	}
	return nil
}

// putAfterOpenDelete reports whether some path through r puts a key after an unbounded delete that covers it. before
// and after are the lowest start of such a delete before and after r, nil if there is none.
func putAfterOpenDelete(r *wire.TxnRequest, before []byte) (after []byte, found bool) {
	for _, branch := range [...][]wire.RequestOp{r.Success, r.Failure} {
		from := before
		for i := range branch {
			switch op := &branch[i]; {
			case op.Delete != nil && string(op.Delete.RangeEnd) == "\x00":
				from = lowerKey(from, op.Delete.Key)
			case op.Put != nil:
				found = from != nil && bytes.Compare(op.Put.Key, from) >= 0
			case op.Txn != nil:
				from, found = putAfterOpenDelete(op.Txn, from)
			}
			if found {
				return nil, true
			}
		}
		after = lowerKey(after, from)
	}
	return after, false
}

// lowerKey returns the lower of two keys, ignoring nil.
func lowerKey(a, b []byte) []byte {
	if a == nil || b != nil && bytes.Compare(b, a) < 0 {
		return b
	}
	return a
}
