package rpc

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/internal/changed"
	"sluice/runtime/acts"
	"sluice/runtime/member"
	"sluice/server/access/auditing"
	"sluice/server/conn/clientconn"
	"sluice/server/rpc/calltrace"
	"sluice/server/rpc/internal/release"
	"sluice/server/rpc/internal/writebudget"
	"sluice/server/rpc/response"
	"sluice/stages/apply"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/mvcc"
	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tracing"
)

// hotServices describes KV and Watch, whose methods are all hot.
func (s *Server) hotServices() []grpc.ServiceDesc {
	unary := func(name string, kind callKind, serve hotHandler) grpc.MethodDesc {
		m := s.method("unary", pb.KV_ServiceDesc.ServiceName, name)
		return grpc.MethodDesc{MethodName: name, Handler: s.hotUnary(m, kind, serve)}
	}
	stream := func(serve func(grpc.ServerStream) error) grpc.StreamHandler {
		return func(_ any, ss grpc.ServerStream) error { return serve(ss) }
	}
	return []grpc.ServiceDesc{
		{
			ServiceName: pb.KV_ServiceDesc.ServiceName,
			HandlerType: (*any)(nil),
			Methods: []grpc.MethodDesc{
				unary("Range", callRange, s.serveRange),
				unary("Put", callPut, s.servePut),
				unary("DeleteRange", callDelete, s.serveDelete),
				unary("Txn", callTxn, s.serveTxn),
				unary("Compact", callCompact, s.serveCompact),
			},
			Streams: []grpc.StreamDesc{
				{StreamName: "RangeStream", Handler: stream(s.serveRangeStream), ServerStreams: true},
			},
			Metadata: pb.KV_ServiceDesc.Metadata,
		},
		{
			ServiceName: pb.Watch_ServiceDesc.ServiceName,
			HandlerType: (*any)(nil),
			Streams: []grpc.StreamDesc{
				{StreamName: "Watch", Handler: stream(s.serveWatch), ServerStreams: true, ClientStreams: true},
			},
			Metadata: pb.Watch_ServiceDesc.Metadata,
		},
	}
}

func (s *Server) servePut(ctx context.Context, c *call) (*response.Message, error) {
	c.proposal.Put = &c.put
	if err := s.quota(ctx, apply.Cost(&c.proposal)); err != nil {
		return nil, err
	}
	if err := checkPut(&c.put); err != nil {
		return nil, err
	}
	return s.write(ctx, &c.proposal)
}

func (s *Server) serveDelete(ctx context.Context, c *call) (*response.Message, error) {
	if err := checkDelete(&c.del); err != nil {
		return nil, err
	}
	c.proposal.DeleteRange = &c.del
	return s.write(ctx, &c.proposal)
}

func (s *Server) serveTxn(ctx context.Context, c *call) (*response.Message, error) {
	c.proposal.Txn = &c.txn
	if cost := apply.Cost(&c.proposal); cost > 0 {
		if err := s.quota(ctx, cost); err != nil {
			return nil, err
		}
	}
	if err := checkTxn(&c.txn, s.cfg.TxnOpsMax); err != nil {
		return nil, err
	}
	if only, serializable := readOnly(&c.txn); only {
		return s.readTxn(ctx, c, serializable)
	}
	if err := s.checkSafeForEtcd(ctx, &c.txn); err != nil {
		return nil, err
	}
	readPresent(&c.txn)
	r, err := s.write(ctx, &c.proposal)
	if errors.Is(err, auth.ErrUserEmpty) && needsNoUser(s.authTable(), &c.txn) {
		return s.readTxn(ctx, c, true) // the refusal to propose came after a read barrier
	}
	return r, err
}

func (s *Server) serveCompact(ctx context.Context, c *call) (*response.Message, error) {
	if err := s.clusterAdminOr(ctx, s.cfg.MaintenanceRole); err != nil {
		return nil, err
	}
	c.proposal.Compaction = &c.compact
	res, err := s.proposeRelease(ctx, &c.proposal, "history", release.Exists)
	if err != nil {
		return nil, err
	}
	if c.compact.Physical && res.Physical != nil {
		if trip := c.told; trip != nil {
			defer func() { trip.Compacted = tracing.Clock() }()
		}
		select {
		case <-res.Physical:
		case <-s.m.Done():
			return nil, propose.ErrStopped
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return s.encoded(&res, writebudget.Reservation{}), nil
}

// write proposes a change and encodes its answer.
func (s *Server) write(ctx context.Context, r *wire.Request) (*response.Message, error) {
	if err := s.identify(ctx, r); err != nil {
		return nil, err
	}
	memory, err := s.writes.Reserve(ctx, r)
	if err != nil {
		return nil, err
	}
	res, err := s.submit(ctx, r, propose.Client)
	if err != nil {
		memory.Release()
		return nil, err
	}
	calltrace.NoteConflict(r, res.Body)
	return s.encoded(&res, memory), nil
}

// encoded is the answer to an applied hot request: a header and the body that apply encoded.
func (s *Server) encoded(res *wire.Result, memory writebudget.Reservation) *response.Message {
	a := response.NewBuilder(s.cfg.Buffers, 0)
	memory.Cover(a, res.Body)
	a.AppendHeader(s.header(res.Revision))
	a.AppendBody(res.Body)
	return a.Finish()
}

// propose fills in who asks, and waits for the result. It returns the refusal of an applied request as error.
func (s *Server) propose(ctx context.Context, r *wire.Request, lane propose.Lane) (wire.Result, error) {
	if err := s.identify(ctx, r); err != nil {
		return wire.Result{}, err
	}
	return s.submit(ctx, r, lane)
}

// identify records the caller in r.
func (s *Server) identify(ctx context.Context, r *wire.Request) error {
	who, err := s.identity(ctx)
	r.Username, r.AuthRevision = who.User, who.Revision
	return err
}

// submit is propose for a request that has been identified.
func (s *Server) submit(ctx context.Context, r *wire.Request, lane propose.Lane) (res wire.Result, err error) {
	if c := clientconn.FromContext(ctx); c != nil {
		r.From = c.Remote()
	}
	if acts.MayDestroy(r) {
		r.Caller = callerOf(ctx)
	}
	if r.Trip == nil && s.cfg.Tracer != nil {
		r.Trip = calltrace.TripOf(ctx)
	}
	if r.Trip != nil {
		r.Trip.User = r.Username
	}
	if r.Username == "" {
		err = s.refuseAnonymous(ctx)
	}
	if err == nil {
		res, err = s.m.Propose(ctx, r, lane)
	}
	if r.Trip != nil {
		r.Trip.Revision = res.Revision
	}
	switch {
	case errors.Is(err, context.Canceled):
		return res, rpctypes.ErrGRPCCanceled // a deadline keeps its plain text
	case err != nil:
		return res, err
	case errors.Is(res.Err, mvcc.ErrAnswerTooLarge):
		auditing.From(ctx).SetRevision(res.Revision)
		return res, s.appliedWithoutResponse(res.Revision)
	}
	if v, ok := errors.AsType[changed.Value](res.Err); ok {
		auditing.From(ctx).SetRevision(res.Revision)
		return res, status.Errorf(codes.DataLoss, "%s; the request was applied at revision %d, but has no response",
			describeChanged(v), res.Revision)
	}
	return res, res.Err
}

// proposeRelease is propose for a request that frees target. See package release.
func (s *Server) proposeRelease(
	ctx context.Context, r *wire.Request, target string, exists release.Probe,
) (res wire.Result, err error) {
	err = s.releases.Do(ctx, target, exists, func(lane propose.Lane) (err error) {
		res, err = s.propose(ctx, r, lane)
		return err
	})
	return res, err
}

// quota refuses a write of this cost when it would not fit below the quota, and raises the alarm. It looks at
// the size of the last commit, so that the quota can be overshot by what is not yet committed.
//
// Rule: contract/client-api.md section 6.4; it precedes validation.
func (s *Server) quota(ctx context.Context, cost int64) error {
	total, inUse, quota := s.m.DBSize()
	if quota <= 0 || apply.CountedSize(total, inUse, quota, s.cfg.Defragments)+cost < quota {
		return nil
	}
	if s.known(ctx) == nil { // a caller without a user must not stop everybody's writes
		if err := member.RaiseNoSpace(ctx, s.m, s.logger); err != nil {
			return err
		}
	}
	return &propose.Refused{Gate: gateQuota, Limit: quota, Value: total, Reason: apply.ErrNoSpace}
}
