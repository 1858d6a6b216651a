package rpc

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"sluice/internal/gates"
	"sluice/internal/loads"
	"sluice/server/access/auditing"
	"sluice/server/conn/transport"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/internal/concurrency"
	"sluice/server/rpc/internal/readlimit"
	"sluice/server/rpc/internal/release"
	"sluice/server/rpc/internal/watchsend"
	"sluice/server/rpc/internal/writebudget"
	"sluice/server/rpc/lockpb"
	"sluice/server/rpc/response"
	"sluice/server/serving"
	"sluice/stages/apply/auth"
	"sluice/stages/wire"
	"sluice/tracing"
)

// Server is the client edge of one member. New makes it, Serve serves endpoints, Shutdown ends it.
type Server struct {
	// Fixed at New.
	cfg       Config
	m         Member
	logger    *zap.Logger
	codec     *codec
	budget    *response.Budget
	writes    *writebudget.Budget
	errors    []errorRow
	methods   map[string]*method
	meters    *meters
	clients   clientVersions
	loads     *loads.Tracker
	state     *serving.State
	hashing   *hashQueue
	releases  release.Gate
	watches   *watchsend.Senders
	transport *transport.Server
	audit     auditing.Calls

	stopping       atomic.Bool // Shutdown sets it
	readLimits     readlimit.Limiter
	calls          sync.Pool // of *call
	warnings       warnings
	localTokens    *auth.SimpleTokens     // see authenticateLocally
	capableVersion atomic.Pointer[string] // cluster version that was last found good: any call sets it
}

// New makes the server of m. Nothing is served before Serve, but the local listener accepts.
func New(cfg Config, m Member) *Server {
	cfg = cfg.withDefaults()
	s := &Server{
		cfg: cfg, m: m, logger: cfg.Logger, errors: errorTable(),
		budget:  response.NewBudget(cfg.ReadBudgetBytes, cfg.ReadStall, cfg.Now).WithCeiling(cfg.ReadCeilingBytes),
		writes:  writebudget.New(cfg.ResponseBytesMax, cfg.ReadStall, cfg.RequestTimeout, m, cfg.Buffers),
		hashing: newHashQueue(max(1, runtime.GOMAXPROCS(0)/2)),
		methods: make(map[string]*method),
		loads:   cmp.Or(cfg.Clients, loads.NewTracker()),
	}
	s.codec = &codec{pool: cfg.Buffers, received: cfg.Metrics.ClientReceivedBytes, sent: cfg.Metrics.ClientSentBytes}
	s.localTokens = auth.NewSimpleTokens(localTokenTTL, cfg.Now)
	s.calls.New = func() any { return new(call) }
	s.releases.Timeout = cfg.RequestTimeout
	s.SetWarnings(cfg.WarnUnary, cfg.WarnApply)
	s.meters = newMeters(cfg.Metrics)
	for _, r := range gates.Refusals { // the series exist before the first refusal
		cfg.Metrics.Own.Refused.WithLabelValues(r.Gate)
	}
	cfg.Metrics.AddTurns("read-budget", s.budget.Queue)
	cfg.Metrics.AddTurns("write-responses", s.writes.Queue)
	cfg.Metrics.AddGate(gates.ReadBudget, s.budget.GateStats)
	s.readLimits.Shares = s.readRules
	cfg.Metrics.AddGate(gates.ReadLimit, s.readLimits.Gate.Stats)
	cfg.Metrics.AddGate(gates.WriteResponses, s.writes.GateStats)
	cfg.Metrics.AddGate(gates.PasswordSlots, s.hashing.gate.Stats)
	s.clients.requests = cfg.Metrics.ClientRequests
	s.state = serving.New(serving.Config{
		Member: m, Ready: cfg.Ready, OthersServe: cfg.ServedElsewhere, ElectionTimeout: cfg.ElectionTimeout,
		HealthNeedsLeader: cfg.HealthNeedsLeader, Metrics: cfg.Metrics.Registry(),
	})
	cfg.Metrics.AddGate(gates.NotReady, s.state.Gate.Stats)
	fenced := func() error { return s.state.Withheld(serving.Read) }
	s.watches = watchsend.New(watchsend.Config{
		Open: m.OpenWatch, Header: s.header, Fenced: fenced, Auth: s.authTable, Recheck: cfg.RecheckWatches,
		Buffers: cfg.Buffers, Metrics: cfg.Metrics, Tracer: cfg.Tracer, Logger: s.logger, Now: cfg.Now, Loads: s.loads,
	})
	s.audit = cmp.Or[auditing.Log](cfg.Audit, auditing.Off).Calls(s.identifyForAudit)
	s.transport = s.newTransport()
	return s
}

// register adds all services to g: hot methods with handlers of their own, the others as generated.
func (s *Server) register(g grpc.ServiceRegistrar) {
	for _, d := range s.hotServices() {
		s.describe(&d)
		g.RegisterService(&d, s)
	}
	leases := s.leaseService()
	s.describe(&leases)
	g.RegisterService(&leases, &leaseServer{Server: s})
	for _, r := range []struct {
		desc *grpc.ServiceDesc
		impl any
	}{
		{&pb.Cluster_ServiceDesc, &clusterServer{Server: s}},
		{&pb.Maintenance_ServiceDesc, &maintenanceServer{Server: s}},
		{&pb.Auth_ServiceDesc, &authServer{Server: s}},
		{&lockpb.Lock_ServiceDesc, concurrency.NewLockServer(localStore{s}, s.logger, s.recordLockWait)},
		{&electionpb.Election_ServiceDesc, concurrency.NewElectionServer(localStore{s}, s.logger)},
		{&healthpb.Health_ServiceDesc, s.state.Health},
	} {
		s.describe(r.desc)
		g.RegisterService(r.desc, r.impl)
	}
}

// header is the header of an answer at revision.
func (s *Server) header(revision int64) wire.Header {
	return wire.Header{ClusterID: s.m.ClusterID(), MemberID: s.m.MemberID(), Revision: revision, RaftTerm: s.m.Term()}
}

// messageHeader is header for generated messages.
func (s *Server) messageHeader(revision int64) *pb.ResponseHeader {
	return &pb.ResponseHeader{
		ClusterId: s.m.ClusterID(), MemberId: s.m.MemberID(), Revision: revision, RaftTerm: s.m.Term(),
	}
}

// revision is the store's current revision.
func (s *Server) revision() int64 {
	v := s.m.View()
	defer v.Release()
	return v.KV.Revision()
}

// authTable is the current auth state.
func (s *Server) authTable() *auth.Table { return s.m.Tables().Auth }

// applied waits, for a second at most, until everything that is committed now has been applied.
func (s *Server) applied(ctx context.Context) error {
	index := s.m.CommitIndex()
	if s.m.AppliedIndex() >= index {
		return nil
	}
	defer tracing.PhasesOf(ctx).CaughtUp(tracing.Clock())
	wait, cancel := context.WithTimeout(ctx, appliedWait)
	defer cancel()
	if err := s.m.Applied(wait, index); err != nil {
		if ctx.Err() == nil && wait.Err() != nil {
			return errAppliedTimeout
		}
		return err
	}
	return nil
}

// appliedWait is how long the lease calls wait for the applied index.
const appliedWait = time.Second

func randomBytes(p []byte) {
	if _, err := rand.Read(p); err != nil {
		panic("rpc: read random bytes: " + err.Error())
	}
}

// randomID is a random positive int64.
func (s *Server) randomID() int64 {
	for {
		var b [8]byte
		s.cfg.Random(b[:])
		if id := int64(binary.BigEndian.Uint64(b[:]) &^ (1 << 63)); id != 0 {
			return id
		}
	}
}
