package rpc

import (
	"context"
	"errors"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/server/access/caller"
	"sluice/stages/apply"
	"sluice/stages/apply/members"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// admitsOlderEtcd reports whether the cluster version is low enough for a member of etcd 3.6.
func admitsOlderEtcd(t *members.Table) bool {
	return t.ClusterVersion() != "" && !members.AtLeast(t.ClusterVersion(), 3, 7)
}

// barrierForWrite waits for a linearizable view, also across a change of leader: clients do not retry a write.
func (s *Server) barrierForWrite(ctx context.Context) error {
	for {
		if err := s.m.Barrier(ctx, nil); !errors.Is(err, propose.ErrLeaderChanged) {
			return err
		}
	}
}

// updateChange returns the change that replaces a member's peer URLs.
//
// Before 3.6.12, etcd also takes the member's role from that change. Unless the change says that a learner is one, etcd
// lists it as a voter and rejects its later promotion, so the members disagree about the quorum.
//
// Rule: contract/disk-and-peer.md section 18.
func (s *Server) updateChange(ctx context.Context, id uint64, peerURLs []string) (*raftpb.ConfChange, error) {
	update := members.Update(id, peerURLs)
	if !admitsOlderEtcd(s.m.Tables().Members) {
		return update, nil
	}
	if err := s.barrierForWrite(ctx); err != nil { // this member may not have applied a promotion yet
		return nil, err
	}
	if m, ok := s.m.Tables().Members.Get(id); ok && m.IsLearner {
		update.Context = members.Add(members.Member{ID: id, PeerURLs: peerURLs, IsLearner: true}).GetContext()
	}
	return update, nil
}

// checkBeforeOlderEtcd fails a transaction before it is proposed if Sluice would reject it when applying it, but a
// member of etcd 3.6 might not. That member would apply its writes, and so diverge:
//
//   - Every 3.6 skips the ranges of another member's transaction, and so checks neither their revisions nor their
//     permissions.
//   - Before 3.6.11, it can also miss the permissions for nested transactions, and for a put's lease and previous
//     value.
//
// The check is a linearizable read, so its error is a correct result of the transaction. It cannot foresee a compaction
// or another write that commits between that read and the transaction.
//
// Rule: contract/disk-and-peer.md section 18.
func (s *Server) checkBeforeOlderEtcd(ctx context.Context, r *wire.TxnRequest) error {
	tables := s.m.Tables()
	if !admitsOlderEtcd(tables.Members) {
		return nil
	}
	readsHistory := hasOp(r, func(op wire.RequestOp) bool { return op.Range != nil && op.Range.Revision > 0 })
	if !readsHistory && (!tables.Auth.Enabled() || !hasOp(r, escapesOlderPermissionCheck)) {
		return nil
	}
	if err := s.barrierForWrite(ctx); err != nil {
		return err
	}
	v, who, err := s.readView(ctx)
	if err != nil {
		return err
	}
	defer v.Release()
	if err := apply.MayTxn(v.Auth, v.Leases, r, who); err != nil {
		caller.LogDenial(s.logger, v.Auth, who, nil, err)
		return err
	}
	if readsHistory {
		_, err = v.KV.Txn(revisionChecks(r))
	}
	return err
}

// hasOp reports whether an operation of either branch matches. It does not look into nested transactions, whose ranges
// etcd 3.6 keeps.
func hasOp(r *wire.TxnRequest, matches func(wire.RequestOp) bool) bool {
	return slices.ContainsFunc(r.Success, matches) || slices.ContainsFunc(r.Failure, matches)
}

// escapesOlderPermissionCheck reports whether op needs a permission that etcd 3.6 may not check.
func escapesOlderPermissionCheck(op wire.RequestOp) bool {
	return op.Range != nil || op.Txn != nil || op.Put != nil && (op.Put.PrevKV || op.Put.Lease != 0)
}

// revisionChecks returns a read-only transaction that takes the same branch as r, and fails if a range of that branch
// has a compacted or future revision.
func revisionChecks(r *wire.TxnRequest) *wire.TxnRequest {
	probes := func(branch []wire.RequestOp) (ops []wire.RequestOp) {
		for _, op := range branch {
			if op.Range != nil && op.Range.Revision > 0 {
				probe := &wire.RangeRequest{Key: op.Range.Key, Revision: op.Range.Revision, CountOnly: true}
				ops = append(ops, wire.RequestOp{Range: probe})
			}
		}
		return ops
	}
	return &wire.TxnRequest{Compare: r.Compare, Success: probes(r.Success), Failure: probes(r.Failure)}
}
