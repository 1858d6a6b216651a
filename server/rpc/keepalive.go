package rpc

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"sluice/internal/calls"
	"sluice/internal/loads"
	"sluice/server/rpc/calltrace"
	"sluice/server/rpc/response"
	"sluice/stages/apply/auth"
	"sluice/stages/expire"
	"sluice/stages/wire"
	"sluice/tracing"
)

// serveKeepAlive answers renewals in the order in which they come. The end of the client's requests ends the
// stream, with OK. A fence or the loss of the leader must end a stream that waits for its client, so a goroutine of
// its own receives where the transport cannot be interrupted.
func (s *Server) serveKeepAlive(ss grpc.ServerStream) error {
	if i, ok := ss.(*countedStream).ServerStream.(interruptible); ok {
		defer context.AfterFunc(ss.Context(), i.Interrupt)()
		return s.keepAlive(ss.Context(), ss)
	}
	ctx, cancel := context.WithCancel(ss.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- s.keepAlive(ctx, ss) }()
	select {
	case err := <-ended:
		return err
	case <-ss.Context().Done():
		return context.Cause(ss.Context())
	}
}

// burstMax is how many renewals of one stream are made in one step.
const burstMax = 512

// queuedStream is what a transport's streams may offer beside RecvMsg: Queued is how many times that would not wait.
type queuedStream interface {
	// SendHeld is like SendMsg, but the message may stay buffered until Flush.
	SendHeld(m any) error
	Flush()
	Queued() int
}

// keepAlives is one stream of renewals. A client renews all its leases at once, thousands of them: what has come
// together is a burst, which costs one question to the leader and one write.
type keepAlives struct {
	*Server
	ss     *countedStream
	queued queuedStream // nil where the transport cannot tell: there are no bursts then
	call   *call

	// Of the renewal or burst in progress.
	arrived int64
	phases  tracing.Phases
}

func (s *Server) keepAlive(ctx context.Context, ss grpc.ServerStream) error {
	k := keepAlives{Server: s, ss: ss.(*countedStream), call: &call{kind: callKeepAlive}}
	k.queued, _ = k.ss.ServerStream.(queuedStream)
	defer k.call.reset()
	ctx = tracing.WithPhases(ctx, &k.phases)
	var ids []int64
	for {
		if err := ss.RecvMsg(k.call); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			if status.Code(err) != codes.Canceled {
				s.streamFailed("receive", "lease-keepalive")
			}
			return err
		}
		k.call.free() // the next one may be long in coming
		ids = append(ids, k.call.lease)
		if k.queued != nil && len(ids) < burstMax && k.queued.Queued() > 0 {
			continue
		}
		if err := k.answer(ctx, ids); err != nil {
			return err
		}
		ids = ids[:0]
	}
}

// answer answers ids in order: together, but for each one at which a burst ends. What a burst leaves has had its rights
// checked in vain, so the next one is only twice as long as that one came. After a burst that gave nothing, as all do
// while etcd leads, twice as many go alone.
func (k *keepAlives) answer(ctx context.Context, ids []int64) error {
	defer k.transport.Work.Begin().End()
	for together, alone := len(ids), 0; len(ids) > 0; {
		n, err := k.burst(ctx, ids[:min(together, len(ids))])
		switch {
		case err != nil:
			return err
		case n == together:
			alone = 0
		case n > 0:
			alone = 1
		default:
			alone = max(1, 2*alone)
		}
		end := min(n+alone, len(ids))
		for _, id := range ids[n:end] {
			if err := k.single(ctx, id); err != nil {
				return err
			}
		}
		ids, together = ids[end:], 2*(n+1)
	}
	return nil
}

func (k *keepAlives) single(ctx context.Context, id int64) error {
	k.begin()
	r, err := k.renew(ctx, id)
	k.trace(ctx, id, r, err)
	k.arrived = 0
	if err != nil {
		return err
	}
	k.loads.Leases.Hold(id, k.clientOf(k.ss.from))
	return k.send(r, k.ss.ServerStream.SendMsg)
}

// burst answers the first n of ids, those that are renewed in one step.
func (k *keepAlives) burst(ctx context.Context, ids []int64) (n int, err error) {
	if len(ids) == 1 {
		return 0, nil
	}
	k.begin()
	header, guarded := k.beforeRenewal()
	if guarded {
		if i := slices.IndexFunc(ids, func(id int64) bool { return k.mayRenew(ctx, id) != nil }); i >= 0 {
			ids = ids[:i]
		}
	}
	ttls := k.m.RenewBurst(ctx, ids)
	for i, ttl := range ttls {
		r := renewed(header, ids[i], ttl)
		k.trace(ctx, ids[i], r, nil)
		k.loads.Leases.Hold(ids[i], k.clientOf(k.ss.from))
		if err := k.send(r, k.queued.SendHeld); err != nil {
			return i, err
		}
	}
	if len(ttls) > 0 { // otherwise the first renewal is still in progress, and may already be late
		k.arrived = 0
	}
	k.queued.Flush()
	return len(ttls), nil
}

func (k *keepAlives) send(r *response.Message, by func(any) error) error {
	err := k.ss.send(r, by)
	if err != nil {
		k.streamFailed("send", "lease-keepalive")
	}
	return err
}

// begin starts timing a renewal or burst, unless one is in progress.
func (k *keepAlives) begin() {
	if k.arrived == 0 {
		k.arrived = tracing.Clock()
		k.phases.Reset()
	}
}

// trace hands a finished renewal to the tracer.
func (k *keepAlives) trace(ctx context.Context, id int64, r *response.Message, err error) {
	if k.cfg.Tracer == nil {
		return
	}
	c := k.call
	k.ss.traced.Request(&c.trip, c, k.arrived)
	c.lease, c.trip.Phases = id, &k.phases
	calltrace.End(ctx, k.cfg.Tracer, &c.trip, k.status(err), c.bytes+r.Len())
}

// beforeRenewal returns the header of an answer, whose revision can so never be above the state at the renewal, and
// whether it takes rights.
func (s *Server) beforeRenewal() (header wire.Header, guarded bool) {
	v := s.m.View()
	defer v.Release()
	return s.header(v.KV.Revision()), v.Auth.Enabled()
}

// renew answers one keepalive. A lease that does not exist has a TTL of 0.
//
// Rule: contract/client-api.md section 8.3.
func (s *Server) renew(ctx context.Context, id int64) (*response.Message, error) {
	header, guarded := s.beforeRenewal()
	if guarded {
		if err := s.mayRenew(ctx, id); err != nil {
			return nil, err
		}
	}
	// A leader may not have applied a grant that a follower has acknowledged. It catches up before it tells a follower
	// that a lease is unknown, and a member that is elected later catches up before it manages leases.
	leads := s.m.Leader() == s.m.MemberID()
	ttl, err := s.renewOnce(ctx, id)
	if leads && errors.Is(err, expire.ErrNotFound) {
		if err := s.applied(ctx); err != nil {
			return nil, err
		}
		ttl, err = s.renewOnce(ctx, id)
	}
	if errors.Is(err, expire.ErrNotFound) {
		s.cfg.Tracer.CountRejected(calls.LeaseNotFound)
		s.count(s.senderOf(ctx), loads.Load{Errors: 1})
		ttl, err = 0, nil
	}
	if err != nil {
		return nil, err
	}
	return renewed(header, id, ttl), nil
}

func (s *Server) renewOnce(ctx context.Context, id int64) (ttl int64, err error) {
	ttl, err = s.m.Renew(ctx, id)
	if errors.Is(err, expire.ErrNotPrimary) {
		err = s.askLeader(ctx, func() (err error) {
			ttl, err = s.m.Renew(ctx, id)
			return err
		})
	}
	return ttl, err
}

// renewal is an answer to a keepalive in one piece of memory.
type renewal struct {
	response.Message
	piece mem.SliceBuffer
	room  [renewalBytesMax]byte
}

// renewalBytesMax is a header of four numbers, with tag and length, and two numbers behind it.
const renewalBytesMax = 2 + 6*(1+binary.MaxVarintLen64)

// renewed encodes etcdserverpb.LeaseKeepAliveResponse.
func renewed(header wire.Header, id, ttl int64) *response.Message {
	r := new(renewal)
	r.piece = wire.AppendIntField(wire.AppendIntField(header.AppendField(r.room[:0]), 2, id), 3, ttl)
	r.Set(&r.piece)
	return &r.Message
}

// mayRenew checks the caller's right to delete every key of a lease.
func (s *Server) mayRenew(ctx context.Context, id int64) error {
	who, err := s.identity(ctx)
	if err != nil {
		return err
	}
	if err := s.authTable().CheckKnown(who); err != nil {
		return err
	}
	return s.leaseKeys(who, id, (*auth.Table).CheckPutEach, nil)
}
