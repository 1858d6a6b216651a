package rpc

import (
	"context"
	"errors"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/internal/failover"
)

const fencedText = "etcdserver: member is fenced because its data cannot be trusted"

// The errors of a fenced member. Their codes and one text are chosen for clientv3's retry rules.
var (
	// errFenced makes clients repeat a read or reopen a stream on another endpoint.
	errFenced = status.Error(codes.Unavailable, fencedText)
	// errFencedNoEffect does the same for every other unary call. clientv3 repeats those only after this exact text,
	// which promises that the request had no effect.
	errFencedNoEffect = status.Error(codes.Unavailable, failover.NoEffectText)
	// errFencedHere rejects a call that is meant for this very member. After Unavailable, clientv3 would repeat a
	// snapshot request forever.
	errFencedHere = status.Error(codes.FailedPrecondition, fencedText)
	// errFencedInFlight replaces the result of a write. Its code keeps clientv3 from repeating even lease grants and
	// revocations, which it repeats after any Unavailable.
	errFencedInFlight = status.Error(codes.Unknown, fencedText+"; the request may have been applied")
)

// fenceRule says what a fenced member does with an RPC.
type fenceRule uint8

const (
	fenceWrite      fenceRule = iota // refused; in flight, its outcome is unknown. The safe default for a new RPC.
	fenceRead                        // refused, and safe to repeat even if it was in flight
	fenceRetried                     // like fenceRead, but Unavailable is enough to make a client fail over
	fenceLocal                       // refused, and pointless on another member
	fenceDiagnostic                  // served
)

func fenceRuleOf(method string) fenceRule {
	switch method {
	case pb.Maintenance_Status_FullMethodName, pb.Maintenance_Hash_FullMethodName, pb.Maintenance_HashKV_FullMethodName,
		pb.Maintenance_MoveLeader_FullMethodName,
		healthpb.Health_Check_FullMethodName, healthpb.Health_List_FullMethodName, healthpb.Health_Watch_FullMethodName:
		return fenceDiagnostic
	case pb.Maintenance_Snapshot_FullMethodName, pb.Maintenance_Defragment_FullMethodName:
		return fenceLocal
	case pb.KV_Range_FullMethodName, pb.KV_RangeStream_FullMethodName, pb.Watch_Watch_FullMethodName,
		pb.Lease_LeaseKeepAlive_FullMethodName, pb.Lease_LeaseTimeToLive_FullMethodName,
		pb.Lease_LeaseLeases_FullMethodName, pb.Cluster_MemberList_FullMethodName,
		pb.Auth_UserGet_FullMethodName, pb.Auth_UserList_FullMethodName,
		pb.Auth_RoleGet_FullMethodName, pb.Auth_RoleList_FullMethodName,
		electionpb.Election_Observe_FullMethodName:
		return fenceRetried
	case pb.Auth_Authenticate_FullMethodName, pb.Auth_AuthStatus_FullMethodName,
		electionpb.Election_Leader_FullMethodName:
		return fenceRead
	}
	return fenceWrite
}

// fenceable is a Member that can be fenced, as *runtime.Member can.
type fenceable interface {
	// Fenced returns an error while the member's data cannot be trusted.
	Fenced() error
	// FenceChanged is closed when that changes after the call.
	FenceChanged() <-chan struct{}
}

type neverFenced struct{}

func (neverFenced) Fenced() error                 { return nil }
func (neverFenced) FenceChanged() <-chan struct{} { return nil }

// fenceGuard keeps the data of a fenced member from clients.
type fenceGuard struct {
	fenceable
	refused prometheus.Counter

	mu    sync.Mutex // guards calls: handlers add and remove, enforce cancels
	calls map[*context.CancelCauseFunc]struct{}
}

func newFenceGuard(m Member, metrics prometheus.Registerer) *fenceGuard {
	g := &fenceGuard{fenceable: neverFenced{}, calls: map[*context.CancelCauseFunc]struct{}{}}
	if f, ok := m.(fenceable); ok {
		g.fenceable = f
	}
	g.refused = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "sluice_fence_refused_requests_total",
		Help: "Client requests and streams that were refused or ended because this member is fenced.",
	})
	var shared prometheus.AlreadyRegisteredError // servers may share their metrics
	if errors.As(metrics.Register(g.refused), &shared) {
		g.refused = shared.ExistingCollector.(prometheus.Counter)
	}
	return g
}

// blocks reports whether calls of m are fenced off now.
func (g *fenceGuard) blocks(m *method) bool { return m.fence != fenceDiagnostic && g.Fenced() != nil }

// streamError returns the error that ends a stream while the member is fenced, and otherwise nil.
func (g *fenceGuard) streamError() error {
	if g.Fenced() != nil {
		return errFenced
	}
	return nil
}

// refuse counts a call that had no effect and returns its error.
func (g *fenceGuard) refuse(m *method) error {
	g.refused.Inc()
	switch m.fence {
	case fenceLocal:
		return errFencedHere
	case fenceRetried:
		return errFenced
	}
	return errFencedNoEffect
}

// awaitRenewal delays the refusal of a keep-alive stream until its first request. If the stream ended earlier,
// clientv3's KeepAliveOnce would return io.EOF from its send, and would not fail over.
func awaitRenewal(ss grpc.ServerStream, m *method) {
	if m.name == pb.Lease_LeaseKeepAlive_FullMethodName {
		c := &call{kind: callKeepAlive}
		defer c.reset()
		_ = ss.RecvMsg(c) // the stream is refused either way
	}
}

// nameFence restores the descriptive text for the gateway, whose HTTP clients go by the status code alone.
func nameFence(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	opts ...grpc.CallOption,
) error {
	err := invoke(ctx, method, req, reply, conn, opts...)
	if errors.Is(err, errFencedNoEffect) {
		return errFenced
	}
	return err
}

// interrupt counts a call that was in flight when the member was fenced, and returns the error that replaces its
// result or its own error. c is nil unless the call is hot.
func (g *fenceGuard) interrupt(m *method, c *call) error {
	writes := m.fence == fenceWrite
	if c != nil && c.kind == callTxn {
		only, _ := readOnly(&c.txn)
		writes = !only
	}
	if !writes {
		return g.refuse(m)
	}
	g.refused.Inc()
	return errFencedInFlight
}

// follow returns a context for a long call that ends with errFenced when the member is fenced. done must be called.
func (g *fenceGuard) follow(ctx context.Context) (followed context.Context, done func()) {
	followed, cancel := context.WithCancelCause(ctx)
	g.mu.Lock()
	g.calls[&cancel] = struct{}{}
	g.mu.Unlock()
	if g.Fenced() != nil { // enforce may have missed the call
		cancel(errFenced)
	}
	return followed, func() {
		g.mu.Lock()
		delete(g.calls, &cancel)
		g.mu.Unlock()
		cancel(nil)
	}
}

// ended reports whether the fence has ended the call of m that runs under ctx, or would end it now.
func (g *fenceGuard) ended(ctx context.Context, m *method) bool {
	return g.blocks(m) || context.Cause(ctx) == errFenced
}

// serveUnary runs an admitted call of a generated handler.
func (g *fenceGuard) serveUnary(ctx context.Context, m *method, req any, handler grpc.UnaryHandler) (any, error) {
	if m.waits {
		var done func()
		ctx, done = g.follow(ctx)
		defer done()
	}
	resp, err := handler(ctx, req)
	if g.blocks(m) || m.waits && g.ended(ctx, m) {
		return nil, g.interrupt(m, nil)
	}
	return resp, err
}

// start reports the fence to the health service, and from then on ends the long calls whenever it is raised.
func (g *fenceGuard) start(ctx context.Context, health *serving) {
	changed := g.enforce(health)
	go func() {
		for {
			select {
			case <-changed:
				changed = g.enforce(health)
			case <-ctx.Done():
				return
			}
		}
	}()
}

func (g *fenceGuard) enforce(health *serving) (changed <-chan struct{}) {
	changed = g.FenceChanged()
	fenced := g.Fenced() != nil
	health.setFenced(fenced)
	if fenced {
		g.mu.Lock()
		defer g.mu.Unlock()
		for cancel := range g.calls {
			(*cancel)(errFenced)
		}
	}
	return changed
}
