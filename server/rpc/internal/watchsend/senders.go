// Package watchsend sends the responses of Watch RPCs.
//
// The watch stage queues encoded responses for each stream. A few goroutines, shared by all streams, add the response
// header and pass them to the transport. With Config.Recheck, they also cancel watchers whose user has lost the
// permission to read the keys. Package rpc decodes and checks the requests.
package watchsend

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/mem"

	"sluice/internal/loads"
	"sluice/stages/apply/auth"
	"sluice/stages/watch"
	"sluice/stages/wire"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

// Config configures Senders. All fields but Recheck are required.
type Config struct {
	// Open opens a stream of the watch stage.
	Open func(watch.StreamConfig) *watch.Stream
	// Header returns the current response header for a revision.
	Header func(revision int64) wire.Header
	// Fenced returns the error that ends a stream while the member is fenced, and otherwise nil.
	Fenced func() error
	// Auth returns the current permissions.
	Auth func() *auth.Table
	// Recheck cancels a watcher when its user loses the permission to read its keys.
	Recheck bool
	Buffers mem.BufferPool
	Metrics *metrics.Metrics
	Tracer  *tracer.Tracer // counts the watchers that end with an error; may be nil
	Loads   *loads.Tracker
	Logger  *zap.Logger
	Now     func() time.Time
}

// Senders is the pool of goroutines that send for all watch streams of one member.
//
// The pool is small, so that an event with thousands of watchers does not delay other requests. A client that does not
// read blocks one goroutine, so another is started whenever the last idle one takes a stream.
type Senders struct {
	cfg      Config
	outlet   *watch.Outlet // streams with queued responses
	idleMax  int32
	idle     atomic.Int32 // goroutines that wait for a stream, or are about to
	batches  sync.Pool    // of *batch
	guarded  guardedStreams
	failures loggedFailures

	stageOnce sync.Once // sets stage
	stage     context.Context
}

// idleMin goroutines may stay idle on any machine. An event often goes to several connections at once, and a new
// goroutine for each would have to grow its stack.
const idleMin = 16

// New returns Senders that send nothing before Start.
func New(cfg Config) *Senders {
	s := &Senders{cfg: cfg, outlet: watch.NewOutlet(), idleMax: int32(max(idleMin, runtime.GOMAXPROCS(0)))}
	s.batches.New = func() any { return new(batch) }
	return s
}

// Start sends in the background until ctx ends. Call it once.
func (s *Senders) Start(ctx context.Context) {
	s.idle.Store(1)
	go s.run(ctx)
}

func (s *Senders) run(ctx context.Context) {
	for s.SendNext(ctx) == nil {
		runtime.Gosched() // puts and reads go first
		if s.idle.Add(1) > s.idleMax {
			s.idle.Add(-1)
			return
		}
	}
}

// SendNext waits for a stream with queued responses. It sends for that stream and for the following ones on the same
// connection, and flushes once. Before Start it starts no goroutine, so tests can send step by step.
func (s *Senders) SendNext(ctx context.Context) error {
	st, err := s.outlet.Next(ctx)
	if err != nil {
		return err
	}
	if s.idle.Add(-1) == 0 {
		s.idle.Add(1)
		go s.run(ctx)
	}
	for st != nil {
		sender := st.Sender()
		sender.Send()
		st = s.outlet.More(st)
		if st == nil {
			sender.Flush()
		}
	}
	return nil
}

// stageContext returns a context that ends when the watch stage stops. st is any stream of that stage.
func (s *Senders) stageContext(st *watch.Stream) context.Context {
	s.stageOnce.Do(func() {
		ctx, cancel := context.WithCancel(context.Background())
		s.stage = ctx
		go func() { <-st.Stopped(); cancel() }()
	})
	return s.stage
}
