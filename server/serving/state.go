package serving

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/status"

	"sluice/internal/gates"
	"sluice/internal/meter"
	"sluice/mailbox"
	"sluice/tracing"
)

const (
	// heldBytesMax bounds the memory of the calls that wait for the member to get ready. Each counts heldCallBytes
	// beside its request.
	heldBytesMax  = 64 << 20
	heldCallBytes = 16 << 10
)

// NotifyingMember is a Member that signals its changes.
type NotifyingMember interface {
	Member
	LeaderChanged() <-chan struct{}
	StallChanged() <-chan struct{}
	Done() <-chan struct{}
}

// Config configures a State.
type Config struct {
	Member            NotifyingMember
	Ready             <-chan struct{} // closed once the member has published itself; nil means ready
	OthersServe       func() bool     // reports evidence that other members serve; may be nil
	ElectionTimeout   time.Duration
	HealthNeedsLeader bool
	Metrics           prometheus.Registerer
}

// State admits and ends gRPC calls, and maintains the gRPC health service. It is safe for concurrent use.
type State struct {
	*Facts
	Health *health.Server
	Gate   mailbox.Gate // calls that wait for the member to get ready

	cfg         Config
	fencedCalls prometheus.Counter
	heldBytes   atomic.Int64 // written by the calls in awaitReady
	logins      loginRetries

	mu           sync.Mutex // guards the fields below: handlers and the monitor
	calls        map[*Call]struct{}
	leaderMissed int       // consecutive ticks without a leader
	leaderLostAt time.Time // zero while there is a leader
}

// New returns the state of a member. Start makes it follow changes.
func New(cfg Config) *State {
	if cfg.OthersServe == nil {
		cfg.OthersServe = func() bool { return false }
	}
	s := &State{Facts: FactsOf(cfg.Member), Health: health.NewServer(), cfg: cfg, calls: map[*Call]struct{}{}}
	s.notReady = func() bool { return cfg.Ready != nil && !closed(cfg.Ready) }
	s.fencedCalls = meter.Share(cfg.Metrics, prometheus.NewCounter(prometheus.CounterOpts{
		Name: "sluice_fence_refused_requests_total",
		Help: "Client requests and streams that were refused or ended because this member is fenced.",
	}))
	return s
}

func (s *State) refusing(class Class) (Cause, bool) {
	for c := range causeCount {
		e := &table[c]
		if (e.refuses|e.leftToOthers)&class != 0 && s.Has(c) && (e.refuses&class != 0 || s.cfg.OthersServe()) {
			return c, true
		}
	}
	return causeCount, false
}

// LeftBehind reports whether other members serve, and this one is not merely about to get ready.
func (s *State) LeftBehind() bool {
	cause, _ := s.refusing(Write)
	return s.cfg.OthersServe() && (cause != NotReady || s.Has(NoLeader))
}

// Diversion returns the reason for which a call belongs on another member, or nil.
func (s *State) Diversion(class Class) error {
	if cause, refused := s.refusing(class &^ local); refused {
		return table[cause].named
	}
	return nil
}

// Admit returns the error that refuses a call, or nil. A member that may get ready soon first holds the call.
func (s *State) Admit(ctx context.Context, class Class, requestBytes int, trip *tracing.Trip) error {
	cause, refused := s.refusing(class)
	if cause == NotReady && class == login {
		refused = !s.logins.lastResort(ctx)
	} else if cause == NotReady && !s.LeftBehind() {
		if err := s.awaitReady(ctx, int64(heldCallBytes+requestBytes), trip); err != nil {
			return err
		}
		cause, refused = s.refusing(class)
	}
	if !refused {
		return nil
	}
	if cause == Fenced {
		s.fencedCalls.Inc()
	}
	return cause.Refusal(class)
}

// awaitReady waits for only a small part of the call's deadline, because its client may have other endpoints. A client
// without them makes up to 100 attempts, so it keeps waiting for nearly all of its deadline.
func (s *State) awaitReady(ctx context.Context, bytes int64, trip *tracing.Trip) error {
	defer s.heldBytes.Add(-bytes)
	if s.heldBytes.Add(bytes) > heldBytesMax {
		return rpctypes.ErrGRPCRequestTooManyRequests
	}
	defer trip.BeginWait(gates.NotReady, &s.Gate)()
	limit := s.cfg.ElectionTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(time.Until(deadline)/20, limit)
	}
	select {
	case <-s.cfg.Ready:
	case <-time.After(limit):
	case <-s.cfg.Member.Done():
		return rpctypes.ErrGRPCStopped
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
	return nil
}

// RequireLeader returns the error for a call that requires a leader while there is none.
func (s *State) RequireLeader(class Class) error {
	switch {
	case !s.Has(NoLeader):
		return nil
	case s.Has(NotReady): // such as the login of a watch, which clientv3 would not repeat after "no leader"
		return NotReady.Refusal(class &^ local)
	}
	return table[NoLeader].named
}

// Withheld returns an error if no response of this class may be sent now, because the data cannot be trusted.
func (s *State) Withheld(class Class) error {
	if table[Fenced].ends&class != 0 && s.Has(Fenced) {
		return table[Fenced].named
	}
	return nil
}

// Interrupt counts a call whose result is withheld, and returns the error that replaces it.
func (s *State) Interrupt(class Class) error {
	s.fencedCalls.Inc()
	if class&Write != 0 {
		return errFencedInFlight
	}
	return Fenced.Refusal(class)
}
