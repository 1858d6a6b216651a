package rpc

import (
	"bytes"
	"context"
	"slices"

	"sluice/internal/calls"
	"sluice/internal/keyscan"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// throttle delays a read while a rule limits it, and returns the status of a call whose client has given up meanwhile.
// A limited call must be timed from the end of its wait, so that an intended delay makes no call slow. A range that the
// caller may not read counts for nothing.
func (s *Server) throttle(ctx context.Context, c *call) (limited bool, _ error) {
	if !s.readLimits.Active() || !c.reads() ||
		c.kind == callRange && checkRange(&c.rng) != nil || c.kind == callTxn && checkTxn(&c.txn, s.cfg.TxnOpsMax) != nil {
		return false, nil
	}
	who, err := s.identity(ctx)
	if err != nil {
		return false, nil
	}
	limited, err = s.readLimits.Wait(ctx, who.User, func(prefix string) int64 {
		v := s.m.View()
		defer v.Release()
		size := func(r *wire.RangeRequest) int64 {
			part := partWithPrefix(r, []byte(prefix))
			switch {
			case part == nil || v.Auth.CheckRange(who, r.Key, r.RangeEnd) != nil:
				return 0
			case part == r:
				return v.KV.RangeBound(r)
			}
			return min(v.KV.RangeBound(r), v.KV.RangeBound(part)) // a limit on the keys can apply to either
		}
		if c.kind == callRange {
			return size(&c.rng)
		}
		return largerBranch(&c.txn, size)
	})
	if err != nil {
		s.cfg.Tracer.CountUnserved(calls.ReadLimit)
		c.trip.User, c.told = who.User, &c.trip
		s.countCall(ctx, c, 0, 0, err)
	}
	return limited, s.status(err)
}

// partWithPrefix returns the part of a range that has a prefix. That is nil if there is none, and r if it is the whole.
func partWithPrefix(r *wire.RangeRequest, prefix []byte) *wire.RangeRequest {
	if len(r.RangeEnd) == 0 {
		if bytes.HasPrefix(r.Key, prefix) {
			return r
		}
		return nil
	}
	bounded := func(end []byte) bool { return !bytes.Equal(end, []byte{0}) }
	part := *r
	if bytes.Compare(r.Key, prefix) < 0 {
		part.Key = prefix
	}
	if end := keyscan.End(prefix); bounded(end) && (!bounded(r.RangeEnd) || bytes.Compare(end, r.RangeEnd) < 0) {
		part.RangeEnd = end
	}
	switch {
	case bounded(part.RangeEnd) && bytes.Compare(part.Key, part.RangeEnd) >= 0:
		return nil
	case bytes.Equal(part.Key, r.Key) && bytes.Equal(part.RangeEnd, r.RangeEnd):
		return r
	}
	return &part
}

// largerBranch adds up the sizes of the ranges of a transaction that only reads.
func largerBranch(t *wire.TxnRequest, size func(*wire.RangeRequest) int64) (most int64) {
	for _, branch := range [...][]wire.RequestOp{t.Success, t.Failure} {
		var sum int64
		for _, op := range branch {
			if op.Range != nil {
				sum += size(op.Range)
			} else {
				sum += largerBranch(op.Txn, size)
			}
		}
		most = max(most, sum)
	}
	return most
}

// onlyRanges is like readOnly, but also accepts nested transactions that only read.
func onlyRanges(t *wire.TxnRequest) bool {
	writes := func(op wire.RequestOp) bool { return op.Range == nil && (op.Txn == nil || !onlyRanges(op.Txn)) }
	return !slices.ContainsFunc(t.Success, writes) && !slices.ContainsFunc(t.Failure, writes)
}

// readRules returns the rules for reads. A stopping member has none, so that it does not wait for delayed reads.
func (s *Server) readRules() *propose.Shares {
	if s.stopping.Load() {
		return nil
	}
	return s.cfg.Shares()
}
