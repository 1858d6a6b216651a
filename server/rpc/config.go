package rpc

import (
	"cmp"
	"net"
	"net/http"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/mem"

	"sluice/internal/event"
	"sluice/internal/loads"
	"sluice/server/access/auditing"
	"sluice/server/conn/clientconn"
	"sluice/server/h2"
	"sluice/server/rpc/response"
	"sluice/stages/courtesy"
	"sluice/stages/propose"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

// Limits that are not flags.
const (
	// requestOverhead is what a gRPC message may hold beyond --max-request-bytes.
	requestOverhead = 512 << 10
	// streamWorkersDefault is high because a watch, or a put that waits, occupies a worker for its life;
	// calls beyond it get a goroutine each.
	streamWorkersDefault = 256
	// handshakeDefault is how long a new connection may stay silent.
	handshakeDefault = 30 * time.Second
)

// Transport names what serves the gRPC connections of the endpoints.
type Transport string

// The transports. Both serve the same services with the same answers.
const (
	TransportNative Transport = "native"  // package h2
	TransportGRPC   Transport = "grpc-go" // grpc's own server, which is what the other is compared with
)

// Config is what a Server is built with. Zero fields get etcd's defaults.
type Config struct {
	// Clients counts the calls by client. It may be nil.
	Clients *loads.Tracker

	ServerVersion string // such as "3.7.3"; in Status

	RequestBytesMax  int64         // --max-request-bytes
	TxnOpsMax        int           // --max-txn-ops
	StreamsMax       uint32        // --max-concurrent-streams; MaxUint32 announces no limit
	RequestTimeout   time.Duration // 5s + 2 election timeouts
	ElectionTimeout  time.Duration // between two looks for a leader; of HealthNeedsLeader
	BcryptCost       int           // --bcrypt-cost
	LearnersMax      int           // --max-learners
	StrictReconfig   bool          // --strict-reconfig-check
	GuardMemberAdd   bool          // --guard-member-add
	LearnerFirst     bool          // --learner-first
	ReadBudgetBytes  int64         // --read-budget-bytes
	ReadCeilingBytes int64         // of all responses, including slow ones; 0: derived from the read budget
	ResponseBytesMax int64         // of a read, from the memory limit; 0: what gRPC can send
	IncomingBytesMax func() int64  // of all large requests, under a memory limit; nil or 0: no limit
	ReadStall        time.Duration // a counted answer without progress for so long is given up
	StreamWorkers    int           // --grpc-stream-workers: goroutines kept for calls; negative: none
	Transport        Transport     // --transport
	WarnUnary        time.Duration // --warning-unary-request-duration
	WarnApply        time.Duration // --warning-apply-duration
	KeepAliveMinTime time.Duration // --grpc-keepalive-min-time; 0: grpc's default policy
	// KeepAliveInterval and KeepAliveTimeout: --grpc-keepalive-interval, -timeout. Either 0: grpc's defaults.
	KeepAliveInterval, KeepAliveTimeout time.Duration
	HandshakeTimeout                    time.Duration
	ClientCertAuth                      bool // the certificate's common name is the user
	// Shares returns the current admission rules, whose limits on reads the server enforces. nil: there are none.
	Shares func() *propose.Shares
	// StopOnDefrag is the feature gate StopGRPCServiceOnDefrag.
	StopOnDefrag bool
	// HealthNeedsLeader is --health-needs-leader: the gRPC health service says NOT_SERVING once this member has
	// had no leader for ElectionTimeout, and while its disk is stalled.
	HealthNeedsLeader bool
	// LearnerServesReads is --learner-serves-reads: as a learner this member is a read-only replica.
	LearnerServesReads bool
	// Ready is closed once the member has published itself. Until then, calls that need a quorum wait. nil means ready.
	Ready <-chan struct{}
	// ServedElsewhere reports whether there is evidence that other members serve. It must not block. If it is set, a
	// member that cannot serve diverts clients with GOAWAY.
	ServedElsewhere func() bool
	// ConnState is the http.Server.ConnState of the client URLs. It may be nil.
	ConnState func(net.Conn, http.ConnState)
	// Handshake is told the result of each TLS handshake on the client URLs, unless it resumes a session. It may be nil.
	Handshake func(*clientconn.Conn, error)
	// RecheckWatches is --auth-recheck-watches: a watch ends when its user loses the permission to read its keys.
	RecheckWatches bool
	// BackupRole may take snapshots, and MaintenanceRole may compact, defragment, hash and disarm alarms.
	BackupRole, MaintenanceRole string
	Audit                       auditing.Log // nil audits nothing
	Events                      *event.Log   // gets the administrators' acts; may be nil
	Defragments                 bool         // the member does so by itself; see apply.CountedSize

	Writes  *h2.WriteLimit // queues writes within IncomingBytesMax; nil: none wait
	Metrics *metrics.Metrics
	Tracer  *tracer.Tracer // nil traces nothing
	// Requests are those that large answers and snapshots give way to; nil for none.
	Requests *courtesy.Requests
	Logger   *zap.Logger
	Now      func() time.Time
	// Random fills p: lease ids and token prefixes.
	Random func(p []byte)
	// Buffers is the pool of received frames and answers; nil is an own one. Tests hand in a PoisonPool.
	Buffers mem.BufferPool
}

func (c Config) withDefaults() Config {
	if c.Shares == nil {
		c.Shares = func() *propose.Shares { return nil }
	}
	c.RequestBytesMax = cmp.Or(c.RequestBytesMax, 1536<<10)
	c.TxnOpsMax = cmp.Or(c.TxnOpsMax, 128)
	c.StreamsMax = cmp.Or(c.StreamsMax, 1<<32-1)
	c.ReadBudgetBytes = cmp.Or(c.ReadBudgetBytes, response.BudgetDefault)
	if c.ResponseBytesMax == 0 || c.ResponseBytesMax > response.BytesMax {
		c.ResponseBytesMax = response.BytesMax
	}
	c.Transport = cmp.Or(c.Transport, TransportNative)
	c.StreamWorkers = cmp.Or(c.StreamWorkers, streamWorkersDefault)
	c.ElectionTimeout = cmp.Or(c.ElectionTimeout, time.Second)
	c.RequestTimeout = cmp.Or(c.RequestTimeout, 7*time.Second)
	c.ReadStall = cmp.Or(c.ReadStall, response.StallDefault)
	c.WarnUnary = cmp.Or(c.WarnUnary, 300*time.Millisecond)
	c.WarnApply = cmp.Or(c.WarnApply, 100*time.Millisecond)
	c.HandshakeTimeout = cmp.Or(c.HandshakeTimeout, handshakeDefault)
	c.Logger = cmp.Or(c.Logger, zap.NewNop())
	if c.Metrics == nil {
		c.Metrics = metrics.New(false)
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Random == nil {
		c.Random = randomBytes
	}
	if c.Buffers == nil {
		c.Buffers = new(response.Pool)
	}
	return c
}
