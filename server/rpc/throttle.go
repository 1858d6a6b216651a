package rpc

import (
	"context"

	"sluice/internal/calls"
	"sluice/server/rpc/internal/readlimit"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// throttle delays a read while a rule limits it, and returns the status of a call whose client has given up meanwhile.
// It runs before the call is timed, so an intended delay makes no call slow. A read that its handler will refuse passes
// at once.
func (s *Server) throttle(ctx context.Context, c *call) error {
	if !s.readLimits.Active() {
		return nil
	}
	rd, spans := s.readOf(c)
	if rd == nil {
		return nil
	}
	who, err := s.identity(ctx)
	if err != nil {
		return nil
	}
	err = s.readLimits.Wait(ctx, who.User, spans, func() int64 {
		v := s.m.View()
		defer v.Release()
		if rd.check(v, who) != nil {
			return 0
		}
		return rd.bound(v)
	})
	if err != nil {
		s.cfg.Tracer.CountUnserved(calls.ReadLimit)
	}
	return s.status(err)
}

// readRules returns the rules for reads. A stopping member has none, so that it does not wait for delayed reads.
func (s *Server) readRules() *propose.Shares {
	if s.stopping.Load() {
		return nil
	}
	return s.cfg.Shares()
}

// readOf returns the reader of a valid range or read-only transaction and the keys that it can read, or nil.
func (s *Server) readOf(c *call) (reader, []readlimit.Span) {
	if c.kind == callRange && checkRange(&c.rng) == nil {
		return (*rangeReader)(&c.rng), []readlimit.Span{{Key: c.rng.Key, End: c.rng.RangeEnd}}
	}
	if c.kind != callTxn || !c.reads() || checkTxn(&c.txn, s.cfg.TxnOpsMax) != nil {
		return nil, nil
	}
	var spans []readlimit.Span
	for _, branch := range [][]wire.RequestOp{c.txn.Success, c.txn.Failure} {
		for _, op := range branch {
			spans = append(spans, readlimit.Span{Key: op.Range.Key, End: op.Range.RangeEnd})
		}
	}
	return (*txnReader)(&c.txn), spans
}
