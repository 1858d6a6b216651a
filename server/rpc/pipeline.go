package rpc

import (
	"context"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"sluice/internal/loads"
	"sluice/server/access/auditing"
	"sluice/server/h2"
	"sluice/server/rpc/calltrace"
	"sluice/server/rpc/response"
	"sluice/server/serving"
	"sluice/stages/apply/members"
)

// requestKind is the label of etcd_server_client_requests_total.
type requestKind uint8

const (
	unaryRequest requestKind = iota
	streamRequest
)

// admit makes the checks that every RPC passes, in the order of client-api.md 2.1. c is the request of a hot
// call, else nil. hasLeader is whether the client insists on a leader.
func (s *Server) admit(ctx context.Context, m *method, kind requestKind, c *call) (hasLeader bool, err error) {
	if s.state.Impaired() {
		bytes, trip := 0, calltrace.TripOf(ctx)
		if c != nil {
			bytes, trip = c.bytes, c.told
		}
		if err := s.state.Admit(ctx, m.classOf(c), bytes, trip); err != nil {
			return false, err
		}
	}
	table := s.m.Tables().Members
	version, learner := table.ClusterVersion(), table.IsLearner()
	if !s.capable(version) {
		return false, rpctypes.ErrGRPCNotCapable
	}
	if learner && !m.answeredByLearner(c) {
		return false, rpctypes.ErrGRPCNotSupportedForLearner
	}
	version = unknownVersion
	if v, ok := h2.Incoming(ctx, rpctypes.MetadataClientAPIVersionKey); ok {
		version = v
	}
	if !utf8.ValidString(version) {
		return false, rpctypes.ErrGRPCInvalidClientAPIVersion
	}
	s.clients.count(kind, version)
	if v, _ := h2.Incoming(ctx, rpctypes.MetadataRequireLeaderKey); v == rpctypes.MetadataHasLeader {
		return true, s.state.RequireLeader(m.class)
	}
	return false, nil
}

// capable says whether a cluster of this version has the v3 API. An undecided version is that of a cluster that
// starts: its members are all of this release.
func (s *Server) capable(version string) bool {
	if last := s.capableVersion.Load(); last != nil && *last == version {
		return true
	}
	if version != "" && !members.AtLeast(version, 3, 0) {
		return false
	}
	found := version // a variable of its own: only a new version costs an allocation
	s.capableVersion.Store(&found)
	return true
}

// unary is the interceptor of the generated unary handlers.
func (s *Server) unary(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (any, error) {
	m, start := s.called(info.FullMethod), s.cfg.Now()
	m.meters.Started.Add(1)
	m.meters.Received.Add(1)
	var traced *calltrace.Call
	if m.waits {
		ctx, traced = calltrace.Long(ctx, s.cfg.Tracer, m.name)
	} else {
		request, _ := req.(proto.Message)
		if ctx, traced = calltrace.Unary(ctx, s.cfg.Tracer, m.name, request); traced != nil {
			start = start.Add(-traced.Held)
		}
	}
	_, err := s.admit(ctx, m, unaryRequest, nil)
	var resp any
	if err == nil && m.waits {
		waiting, followed := s.state.Follow(ctx, m.class)
		waiting, end := s.transport.Work.Handle(waiting)
		resp, err = handler(waiting, req)
		end()
		err = s.status(followed.End(err))
	} else if err == nil {
		if resp, err = handler(ctx, req); s.state.Withheld(m.class) != nil {
			resp, err = nil, s.state.Interrupt(m.class)
		}
		err = s.status(err)
	}
	received, sent := messageBytes(req), messageBytes(resp)
	s.sendAway(ctx, err)
	took := s.finish(ctx, m, start, err, nil, nil)
	if m.waits {
		took = 0
	}
	s.countUnary(ctx, m, received, sent, took, err)
	traced.End(err, received+sent)
	if err != nil {
		return nil, err
	}
	s.recordAdministration(ctx, m.name, req)
	return resp, nil
}

// finish counts a finished unary call and logs a slow one. c and r are those of a hot call.
func (s *Server) finish(
	ctx context.Context, m *method, start time.Time, err error, c *call, r *response.Message,
) (took time.Duration) {
	took = s.cfg.Now().Sub(start)
	m.meters.Sent.Add(1) // etcd counts an error as a message
	m.meters.Handled(status.Code(err))
	m.meters.Handling.Observe(took.Seconds())
	if m.meters.Took != nil { // Lock and Campaign wait as long as they must
		m.meters.Took.Add(took)
	}
	if took > s.WarnUnary() || s.logger.Core().Enabled(debugLevel) {
		s.logStats(ctx, m, start, took, c, r)
	}
	return took
}

// hotHandler serves one decoded unary request.
type hotHandler func(context.Context, *call) (*response.Message, error)

// hotUnary is the method handler of a hot unary RPC: what the generated handler and the interceptor do
// together, without a message that is decoded twice, a closure per call or a boxed info.
func (s *Server) hotUnary(
	m *method, kind callKind, serve hotHandler,
) func(any, context.Context, func(any) error, grpc.UnaryServerInterceptor) (any, error) {
	return func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		c := s.calls.Get().(*call)
		c.kind, c.opsMax = kind, s.cfg.TxnOpsMax
		defer func() {
			c.reset()
			s.calls.Put(c)
		}()
		if err := decode(c); err != nil {
			return nil, err
		}
		m.meters.Started.Add(1)
		m.meters.Received.Add(1)
		limited, err := s.throttle(ctx, c)
		if err != nil {
			m.meters.Handled(status.Code(err))
			return nil, err
		}
		start := s.cfg.Now()
		if s.cfg.Tracer != nil {
			c.told, c.trip.Asker = &c.trip, c
			if held := calltrace.Begin(ctx, s.cfg.Tracer, m.name, c.told); limited {
				c.told.Rearrive()
			} else if held > 0 {
				start = start.Add(-held)
			}
			c.proposal.Trip = c.told
		}
		_, err = s.admit(ctx, m, unaryRequest, c)
		var r *response.Message
		if err == nil {
			r, err = serve(ctx, c)
			if s.state.Withheld(m.class) != nil { // the result, or the error, comes from local state
				if r != nil {
					r.Free()
				}
				r, err = nil, s.state.Interrupt(m.classOf(c))
			}
			err = s.status(err)
		}
		s.sendAway(ctx, err)
		s.countCall(ctx, c, r.Len(), s.finish(ctx, m, start, err, c, r), err)
		if c.told != nil {
			calltrace.End(ctx, s.cfg.Tracer, c.told, err, c.bytes+r.Len())
		}
		if err != nil {
			return nil, err
		}
		return r, nil
	}
}

// stream is the interceptor of all streams, hot ones included.
func (s *Server) stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	m, start := s.called(info.FullMethod), s.cfg.Now()
	m.meters.Started.Add(1)
	ctx, audited := s.audit.Begin(ss.Context(), m.name)
	ctx, traced := calltrace.Long(ctx, s.cfg.Tracer, m.name)
	hasLeader, err := s.admit(ctx, m, streamRequest, nil)
	if serving.SendsAway(err) {
		awaitRenewal(ss, m)
	}
	if err == nil {
		counted := &countedStream{
			ServerStream: ss, method: m, server: s, traced: traced, audited: audited,
			from: s.senderOf(ss.Context()),
		}
		class := m.class
		if hasLeader {
			class |= serving.NeedsLeader
		}
		var followed *serving.Call
		counted.ctx, followed = s.state.Follow(ctx, class)
		err = followed.End(s.status(handler(srv, counted)))
	}
	s.sendAway(ctx, err)
	m.meters.Handled(status.Code(err))
	m.meters.Handling.Observe(s.cfg.Now().Sub(start).Seconds())
	traced.End(err, 0)
	s.audit.End(audited, nil, err)
	return err
}

// countedStream counts messages. Its context ends when the member can no longer serve it.
type countedStream struct {
	grpc.ServerStream
	ctx     context.Context
	method  *method
	server  *Server
	from    sender
	traced  *calltrace.Call // nil without a tracer
	audited auditing.Call
	ranged  bool // it is a RangeStream, which is counted as one call at its end
	sent    int  // bytes of a RangeStream
}

func (c *countedStream) Context() context.Context { return c.ctx }

func (c *countedStream) RecvMsg(m any) error {
	err := c.ServerStream.RecvMsg(m)
	c.method.meters.Received.Add(1) // etcd counts the end of the stream as a message
	if err == nil {
		c.audited.Received(m)
	}
	if err == nil && !c.ranged {
		c.server.count(c.from, loads.Load{Requests: 1, Received: float64(messageBytes(m))})
	}
	return err
}

func (c *countedStream) SendMsg(m any) error { return c.send(m, c.ServerStream.SendMsg) }

// send sends m by a method of the transport's stream.
func (c *countedStream) send(m any, by func(any) error) error {
	if err := c.server.state.Withheld(c.method.class); err != nil {
		if r, ok := m.(*response.Message); ok {
			r.Free()
		}
		return err
	}
	n := messageBytes(m) // before it is sent: it may be used again after that
	err := by(m)
	c.method.meters.Sent.Add(1)
	if err == nil && c.ranged {
		c.sent += n
	} else if err == nil {
		c.server.count(c.from, loads.Load{Sent: float64(n)})
	}
	return err
}

const (
	unknownVersion    = "unknown"
	clientVersionsMax = 200
	versionBytesMax   = 64
)

// clientVersions counts requests by client version. The label comes from clients, so the number of different
// ones is bounded, and their length: what comes after, or is longer, counts as unknown.
type clientVersions struct {
	requests *prometheus.CounterVec

	known [2]atomic.Pointer[map[string]prometheus.Counter] // by requestKind; a map is never changed once it is here
	mu    sync.Mutex                                       // guards below, and who changes known
	n     int                                              // entries of both
}

func (v *clientVersions) find(kind requestKind, version string) prometheus.Counter {
	if m := v.known[kind].Load(); m != nil {
		return (*m)[version]
	}
	return nil
}

func (v *clientVersions) count(kind requestKind, version string) {
	if len(version) > versionBytesMax {
		version = unknownVersion
	}
	c := v.find(kind, version)
	if c == nil {
		c = v.add(kind, version)
	}
	c.Inc()
}

func (v *clientVersions) add(kind requestKind, version string) prometheus.Counter {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.n >= clientVersionsMax {
		version = unknownVersion
	}
	if c := v.find(kind, version); c != nil {
		return c
	}
	version = strings.Clone(version) // the metadata's text may be a piece of something larger
	c := v.requests.WithLabelValues([...]string{"unary", "stream"}[kind], version)
	next := map[string]prometheus.Counter{version: c}
	if m := v.known[kind].Load(); m != nil {
		maps.Copy(next, *m)
	}
	v.known[kind].Store(&next)
	v.n++
	return c
}
