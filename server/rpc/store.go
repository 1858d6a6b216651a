package rpc

import (
	"cmp"
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"sluice/mailbox"
	"sluice/server/conn/clientconn"
	"sluice/server/conn/drain"
	"sluice/server/rpc/calltrace"
	"sluice/server/rpc/internal/concurrency"
	"sluice/server/rpc/response"
	"sluice/stages/apply/auth"
	"sluice/stages/propose"
	"sluice/stages/watch"
	"sluice/stages/wire"
	"sluice/tracing"
)

// localStore implements concurrency.Store by calling the handlers directly. Its requests are not counted as RPCs,
// and are traced as part of the calling RPC.
type localStore struct{ *Server }

func (s localStore) Admit(ctx context.Context) (context.Context, error) { return s.pinUser(ctx) }

func (s localStore) CheckPut(ctx context.Context, key []byte) error {
	who, err := s.identity(ctx)
	if err != nil {
		return err
	}
	table := s.authTable()
	return table.CheckPut(table.Known(who.User), key)
}

// lockKeyChooser is an optional extension of Member. Without it, locks have etcd's keys.
type lockKeyChooser interface{ UniqueLockKeys() bool }

func (s localStore) UniqueLockKeys() bool {
	m, ok := s.m.(lockKeyChooser)
	return ok && m.UniqueLockKeys()
}

func (s localStore) Status(err error) error { return s.status(err) }

func (s localStore) GrantLease(ctx context.Context, ttlSeconds int64) (int64, error) {
	req := &pb.LeaseGrantRequest{TTL: ttlSeconds}
	ctx, step := calltrace.Step(ctx, calltrace.Describe(func() tracing.Operation { return calltrace.Grant(req) }))
	r, err := (&leaseServer{Server: s.Server}).LeaseGrant(ctx, req)
	s.end(step, err, 0)
	return r.GetID(), err
}

func (s localStore) RootTxn(ctx context.Context, r *wire.TxnRequest) error {
	ctx, step := calltrace.Step(ctx, &call{kind: callTxn, txn: *r})
	for {
		root := s.authTable().Root()
		req := &wire.Request{Username: root.User, AuthRevision: root.Revision, Txn: r, Trip: calltrace.TripOf(ctx)}
		res, err := s.m.Propose(propose.Queued(ctx), req, propose.System)
		if err == nil && res.Err != nil && s.authTable().Root() != root { // it raced with a change of users or roles
			continue
		}
		err = cmp.Or(err, res.Err)
		s.end(step, err, 0)
		return err
	}
}

func (s localStore) Txn(ctx context.Context, r *wire.TxnRequest) (*pb.TxnResponse, error) {
	resp, err := retryAdmitted(ctx, func() (*response.Message, error) {
		return s.step(ctx, &call{kind: callTxn, txn: *r}, s.serveTxn)
	})
	return decoded(resp, err, new(pb.TxnResponse))
}

func (s localStore) Range(ctx context.Context, r *wire.RangeRequest) (*pb.RangeResponse, error) {
	resp, err := retryAdmitted(ctx, func() (*response.Message, error) {
		return s.step(ctx, &call{kind: callRange, rng: *r}, s.serveRange)
	})
	return decoded(resp, err, new(pb.RangeResponse))
}

// step serves c and traces it as a step of the calling RPC.
func (s localStore) step(ctx context.Context, c *call, serve hotHandler) (*response.Message, error) {
	ctx, step := calltrace.Step(ctx, c)
	c.told = calltrace.TripOf(ctx)
	r, err := serve(ctx, c)
	s.end(step, err, r.Len())
	return r, err
}

func (s localStore) end(step *calltrace.Call, err error, bytes int) {
	_, err = clientError(s.errors, err)
	step.End(err, bytes)
}

// Stat reads only the index, so it needs no share of the read budget. It fails if the caller had cancelled by the time
// of the read, also if the member has yet to take that from the socket.
func (s localStore) Stat(ctx context.Context, key []byte) (concurrency.KeyState, error) {
	if err := checkDelete(&wire.DeleteRangeRequest{Key: key}); err != nil {
		return concurrency.KeyState{}, err
	}
	err := s.m.Barrier(ctx, nil)
	for errors.Is(err, propose.ErrLeaderChanged) {
		err = s.m.Barrier(ctx, nil)
	}
	if err != nil {
		return concurrency.KeyState{}, err
	}
	leased := wire.Compare{
		Key: key, Result: int32(pb.Compare_NOT_EQUAL), Target: int32(pb.Compare_LEASE), Operand: wire.OperandLease,
	}
	get := []wire.RequestOp{{Range: &wire.RangeRequest{Key: key, KeysOnly: true}}}
	v := s.m.View()
	body, err := v.KV.Txn(&wire.TxnRequest{Compare: []wire.Compare{leased}, Success: get, Failure: get})
	v.Release()
	r := new(pb.TxnResponse)
	if err = cmp.Or(err, proto.Unmarshal(body, r), clientconn.CatchUp(ctx)); err != nil {
		return concurrency.KeyState{}, err
	}
	state := concurrency.KeyState{Leased: r.Succeeded}
	if kvs := r.Responses[0].GetResponseRange().GetKvs(); len(kvs) > 0 {
		state.CreateRevision, state.ModRevision = kvs[0].CreateRevision, kvs[0].ModRevision
	}
	return state, nil
}

func (s localStore) Release(ctx context.Context, r concurrency.Removal) (*pb.TxnResponse, error) {
	resp := new(pb.TxnResponse)
	who, err := s.identity(ctx)
	if err != nil {
		return resp, err
	}
	table := s.authTable()
	mayWrite, mayRead := table.CheckPut(who, r.Key) == nil, table.CheckRange(who, r.Key, nil) == nil
	if r.WriteOnly && mayWrite && !mayRead {
		// The compare needs the permission to read. The auth revision stays, so apply refuses the request if the
		// user's permissions change first.
		who.User, mayRead = table.Root().User, true
	}
	req := &wire.Request{Username: who.User, AuthRevision: who.Revision, Txn: r.Txn}
	held := func(bool) bool { return r.Held && mayWrite && mayRead }
	var res wire.Result
	err = s.releases.Do(ctx, "key "+string(r.Key), held, func(lane propose.Lane) (err error) {
		res, err = s.submit(ctx, req, lane)
		return err
	})
	if err == nil {
		err = proto.Unmarshal(res.Body, resp)
	}
	resp.Header = s.messageHeader(res.Revision)
	return resp, err
}

// decoded unmarshals a response and frees its buffers.
func decoded[M proto.Message](r *response.Message, err error, into M) (M, error) {
	if err != nil {
		return into, err
	}
	defer r.Free()
	return into, proto.Unmarshal(r.Bytes(), into)
}

// localWatch is an in-process watch that runs on its caller's goroutine.
type localWatch struct {
	*watch.Stream
	s        *Server
	user     auth.Principal
	key, end []byte
}

func (s localStore) Watch(ctx context.Context, r watch.CreateRequest) (concurrency.Watcher, error) {
	user, err := retryAdmitted(ctx, func() (auth.Principal, error) { return s.mayWatch(ctx, &r) })
	if err != nil {
		return nil, err
	}
	w := &localWatch{s.m.OpenWatch(watch.StreamConfig{}), s.Server, user, r.Key, r.End}
	if err := w.Create(ctx, r); err != nil {
		w.Close()
		return nil, stoppedWatch(err)
	}
	return w, nil
}

// Next implements concurrency.Watcher.
func (w *localWatch) Next(ctx context.Context) (*pb.ResponseHeader, []*mvccpb.Event, error) {
	defer calltrace.Wait(ctx, "wait", calltrace.Key("key", w.key)).End(nil, 0)
	defer drain.Pause(ctx)()
	for {
		m, err := w.Stream.Next(ctx)
		if err != nil {
			return nil, nil, stoppedWatch(err)
		}
		if w.s.cfg.RecheckWatches {
			if err := w.s.authTable().RecheckRange(w.user, w.key, w.end); err != nil {
				return nil, nil, err
			}
		}
		r := new(pb.WatchResponse)
		if err := proto.Unmarshal(m.AppendTo(nil, w.s.header(m.Revision)), r); err != nil {
			return nil, nil, err
		}
		if r.Canceled {
			return nil, nil, concurrency.ErrWatchCanceled
		}
		if len(r.Events) > 0 {
			return r.Header, r.Events, nil
		}
	}
}

// stoppedWatch maps the shutdown of the watch stage to the error that clients expect.
func stoppedWatch(err error) error {
	if errors.Is(err, mailbox.ErrClosed) {
		return propose.ErrStopped
	}
	return err
}
