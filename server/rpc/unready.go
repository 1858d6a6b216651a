package rpc

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/server/h2"
	"sluice/server/rpc/internal/failover"
	"sluice/stages/apply/auth"
	"sluice/stages/propose"
)

const (
	// heldBytesMax bounds the memory of the calls that wait for the member to get ready. Each counts heldCallBytes
	// beside its request.
	heldBytesMax  = 64 << 20
	heldCallBytes = 16 << 10

	localTokenTTL = 5 * time.Minute
)

// startup is the state of a server whose member is not ready yet: it has not published itself through a quorum.
type startup struct {
	ready     atomic.Bool  // caches that Config.Ready is closed
	heldBytes atomic.Int64 // written by the calls in awaitReady
	tokens    *auth.SimpleTokens
}

// isReady reports whether the member has published itself.
func (s *Server) isReady() bool {
	if s.cfg.Ready == nil || s.startup.ready.Load() {
		return true
	}
	select {
	case <-s.cfg.Ready:
		s.startup.ready.Store(true)
		return true
	default:
		return false
	}
}

func (s *Server) servedElsewhere() bool {
	return s.cfg.ServedElsewhere != nil && s.cfg.ServedElsewhere()
}

// leftBehind reports whether other members serve, and this one is not merely about to get ready.
func (s *Server) leftBehind() bool {
	joining := !s.isReady() && s.m.Leader() != 0 && s.fence.Fenced() == nil && keepingUp(s.m, &method{}).Err() == nil
	return s.servedElsewhere() && !joining
}

// serializable reports whether c is a serializable read. c is nil unless the call is hot.
func serializable(c *call) bool {
	if c != nil && c.kind == callTxn {
		only, serializable := readOnly(&c.txn)
		return only && serializable
	}
	return c != nil && c.kind == callRange && c.rng.Serializable
}

// servesUnready reports whether a member that is not ready serves a call from its own state. Reads are served only if
// no other member is known to have newer data.
func (s *Server) servesUnready(m *method, serializable bool) bool {
	switch m.name {
	case pb.KV_RangeStream_FullMethodName, pb.Cluster_MemberList_FullMethodName: // linearizable ones wait in a barrier
		return !s.servedElsewhere()
	case pb.Auth_Authenticate_FullMethodName:
		return true
	case pb.Maintenance_MoveLeader_FullMethodName:
		return false
	}
	return m.fence == fenceDiagnostic || m.fence == fenceLocal || serializable && !s.servedElsewhere()
}

// diverter returns what sends clients away while this member cannot serve them, or nil.
func (s *Server) diverter() h2.Diverter {
	if s.cfg.ServedElsewhere == nil {
		return nil
	}
	ordinary := &method{fence: fenceWrite}
	return &failover.Diverter{
		ServedElsewhere: s.leftBehind,
		Impaired:        func() bool { return s.diversion(ordinary, false) != nil },
		Refusal:         func(name string, serializable bool) error { return s.diversion(s.methods[name], serializable) },
	}
}

// diversion returns the reason for which a call belongs on another member, or nil. That includes a login if the token
// would be valid only here.
func (s *Server) diversion(m *method, serializable bool) error {
	switch {
	case s.fence.blocks(m) && m.fence != fenceLocal:
		return errFenced
	case keepingUp(s.m, m).Err() != nil && (!serializable || s.servedElsewhere()):
		return failover.OutOfSpace.Err()
	case s.isReady():
		return nil
	case !s.servesUnready(m, serializable), m.name == pb.Auth_Authenticate_FullMethodName && s.servedElsewhere():
		return failover.NoQuorum.Err()
	}
	return nil
}

// awaitReady holds a call that needs a quorum for a short time, and then sends it to another member. A fenced member
// holds nothing, because admit refuses the call anyway. Neither does one that the others serve without.
func (s *Server) awaitReady(ctx context.Context, m *method, c *call) error {
	if s.isReady() || s.servesUnready(m, serializable(c)) || s.fence.blocks(m) {
		return nil
	}
	if s.leftBehind() {
		return failover.NoQuorum.Refusal(m.fence == fenceRetried)
	}
	bytes := int64(heldCallBytes)
	if c != nil {
		bytes += int64(c.bytes)
	}
	defer s.startup.heldBytes.Add(-bytes)
	if s.startup.heldBytes.Add(bytes) > heldBytesMax {
		return rpctypes.ErrGRPCRequestTooManyRequests
	}
	select {
	case <-s.cfg.Ready:
		return nil
	case <-time.After(failover.Patience(ctx, s.cfg.ElectionTimeout)):
		return failover.NoQuorum.Refusal(m.fence == fenceRetried)
	case <-s.m.Done():
		return s.status(propose.ErrStopped)
	case <-ctx.Done():
		return s.status(ctx.Err())
	}
}

// reportReadiness makes the gRPC health service say NOT_SERVING until the member is ready.
func (s *Server) reportReadiness(ctx context.Context) {
	if s.isReady() {
		return
	}
	s.serves.setStarting(true)
	go func() {
		select {
		case <-s.cfg.Ready:
			s.serves.setStarting(false)
		case <-ctx.Done():
		}
	}()
}

// authenticateLocally logs a user in without a quorum. The password may have been changed elsewhere in the meantime.
// The token is therefore valid only on this member, and only until it is ready or its permissions change.
func (s *Server) authenticateLocally(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	revision, err := s.checkPassword(ctx, r.Name, r.Password)
	if err != nil {
		return nil, err
	}
	if _, disabled := s.m.Tokens().(auth.NoTokens); disabled {
		return nil, auth.ErrFailed
	}
	// With index 0, other members reject the token at once, and the client logs in again.
	token, err := s.startup.tokens.Issue(r.Name, revision, localTokenPrefix(revision)+s.tokenPrefix(), 0)
	return &pb.AuthenticateResponse{Header: s.messageHeader(s.revision()), Token: token}, err
}

// resolveLocally returns the owner of a token from authenticateLocally.
func (s *Server) resolveLocally(table *auth.Table, token string) (auth.Identity, bool) {
	if s.isReady() || !strings.HasPrefix(token, localTokenPrefix(table.Revision())) {
		return auth.Identity{}, false
	}
	return s.startup.tokens.Resolve(table, token)
}

func localTokenPrefix(authRevision uint64) string {
	return "local-" + strconv.FormatUint(authRevision, 10) + "-"
}
