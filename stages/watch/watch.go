package watch

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"sluice/mailbox"
	"sluice/stages/courtesy"
	"sluice/stages/wire"
	"sluice/tracing"
)

// Config is what runtime hands in.
type Config struct {
	In   mailbox.Receiver[Inbound] // the stage's mailbox, made with InboundBytes
	Self mailbox.Sender[Inbound]   // its sending end, policy Wait

	Views   Views
	Workers int // catch-up workers; 0 derives them from GOMAXPROCS and ResponseBytesMax

	Revision        int64 // of the store when the stage starts
	CompactRevision int64

	ProgressInterval time.Duration  // 0 means 10m; raised to 100ms
	Jitter           func() float64 // in [0,1), once per stream: lengthens its interval by up to 10 %; nil: none
	RequestBytesMax  int64          // --max-request-bytes, 0 means 1.5 MiB: fragments are cut below it plus 512 KiB

	StreamMessagesMax int   // responses that wait in one stream's outbox; 0 means 256
	StreamBytesMax    int64 // their bytes; 0 means 8 MiB
	WindowRevisions   int   // recent revisions kept encoded; 0 means 10 000
	WindowBytes       int64 // their bytes; 0 means 32 MiB
	ChunkBytes        int64 // events of one catch-up response, and of one scan for one cohort; 0 means 512 KiB

	// ResponseBytesMax comes from the memory limit; 0 means none. It sizes the budget for all unsent events, and
	// limits a response that can be sent neither in fragments nor in pieces, unless it fits SpareBytes.
	ResponseBytesMax int64
	// SpareBytes returns the size of the largest such response. Only workers call it. nil means 5/2 of
	// ResponseBytesMax, which is about the whole memory limit.
	SpareBytes func() int64

	Now      func() time.Time
	Metrics  Metrics
	Meter    *tracing.Stage
	Sent     *tracing.Trail     // of what streams send, see Stream.Sent; nil takes nothing
	Requests *courtesy.Requests // that catching up gives way to; nil for none
}

// Metrics are the stage's meters; the zero value of a field discards.
type Metrics struct {
	Streams       tracing.Gauge   // etcd_debugging_mvcc_watch_stream_total
	Watchers      tracing.Gauge   // etcd_debugging_mvcc_watcher_total
	SlowWatchers  tracing.Gauge   // etcd_debugging_mvcc_slow_watcher_total: catching up
	PendingEvents tracing.Gauge   // etcd_debugging_mvcc_pending_events_total: in outboxes
	Events        tracing.Counter // etcd_debugging_mvcc_events_total: put into outboxes
	Live          tracing.Gauge   // watchers that have all events
	Future        tracing.Gauge   // watchers that wait for a future revision
	Scanning      tracing.Gauge   // watchers that wait for a scan of history, or are in one
	Blocked       tracing.Gauge   // watchers that are behind because their client does not read
	Compacted     tracing.Gauge   // watchers cancelled for compaction, not yet by their client
	LagScanning   tracing.Gauge   // revisions: the farthest behind of those that wait for a scan
	LagBlocked    tracing.Gauge   // revisions: the farthest behind of those that wait for their client
	WindowBytes   tracing.Gauge   // bytes of the window of recent events
	Scans         tracing.Counter // catch-up scans of history
	Overtaken     tracing.Counter // watchers cancelled by a compaction in the middle of an oversized revision
}

const (
	progressIntervalMin = 100 * time.Millisecond
	fragmentOverhead    = 512 * 1024 // what gRPC messages may hold beyond --max-request-bytes
	budgetDivisor       = 4          // gives the budget from ResponseBytesMax
	// workerBytes is the share of ResponseBytesMax that one worker needs. Each may hold all events of a large deletion.
	workerBytes            = 512 << 20
	workersMin, workersMax = 2, 8 // if memory allows
)

// Stage is the watch stage. Streams are opened by the RPC layer, Events is apply's way in, and runtime runs
// Run and every Worker.
type Stage struct {
	// Fixed at New.
	cfg     Config
	workers []*Worker
	stopped chan struct{} // closed when Run ends
	flagged chan struct{} // capacity 1, a token means "look at tick and retired"

	// Owned by Run.
	core  *core
	batch []Inbound
	pause time.Duration // until a following stream's next notification; 0 if none waits

	// Published.
	streams atomic.Int64 // open streams: Open and Close write
	pending atomic.Int64 // events in outboxes: push, pop and close write
	tick    atomic.Bool  // Tick sets, the loop clears
	sent    sent         // senders write and read
	prev    atomic.Bool  // a watcher wants previous values: the loop writes
	needed  atomic.Int64 // see OldestNeeded: the loop writes

	mu      sync.Mutex // guards retired: Close appends, the loop takes
	retired []*Stream
}

// New makes the stage. Fields that are zero get their defaults.
func New(cfg Config) *Stage {
	cfg = cfg.withDefaults()
	s := &Stage{cfg: cfg, stopped: make(chan struct{}), flagged: make(chan struct{}, 1)}
	s.core = newCore(cfg)
	for i := range cfg.Workers {
		s.workers = append(s.workers, &Worker{
			name: fmt.Sprintf("watch-catchup-%d", i), stage: s, jobs: make(chan *job, 1),
		})
	}
	return s
}

// workersFor returns the number of catch-up workers. It leaves half of many cores to requests.
func workersFor(cores int, responseBytesMax int64) int {
	workers := min(max(cores/2, workersMin), workersMax)
	if responseBytesMax == 0 {
		return workers
	}
	return int(min(int64(workers), max(responseBytesMax/workerBytes, 1)))
}

func (cfg Config) withDefaults() Config {
	def := func(v *int64, d int64) {
		if *v == 0 {
			*v = d
		}
	}
	defInt := func(v *int, d int) {
		if *v == 0 {
			*v = d
		}
	}
	if cfg.SpareBytes == nil {
		cfg.SpareBytes = func() int64 { return cfg.ResponseBytesMax / 2 * 5 }
	}
	defInt(&cfg.Workers, workersFor(runtime.GOMAXPROCS(0), cfg.ResponseBytesMax))
	defInt(&cfg.StreamMessagesMax, 256)
	def(&cfg.StreamBytesMax, 8<<20)
	defInt(&cfg.WindowRevisions, 10_000)
	def(&cfg.WindowBytes, 32<<20)
	def(&cfg.ChunkBytes, 512<<10)
	def(&cfg.RequestBytesMax, 1536*1024)
	if cfg.ProgressInterval == 0 {
		cfg.ProgressInterval = 10 * time.Minute
	}
	cfg.ProgressInterval = max(cfg.ProgressInterval, progressIntervalMin)
	if cfg.Jitter == nil {
		cfg.Jitter = func() float64 { return 0 }
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	m := &cfg.Metrics
	for _, g := range []*tracing.Gauge{&m.Streams, &m.Watchers, &m.SlowWatchers, &m.PendingEvents, &m.Future,
		&m.Live, &m.Scanning, &m.Blocked, &m.Compacted, &m.LagScanning, &m.LagBlocked, &m.WindowBytes} {
		if *g == nil {
			*g = tracing.Nop
		}
	}
	for _, c := range []*tracing.Counter{&m.Events, &m.Scans, &m.Overtaken} {
		if *c == nil {
			*c = tracing.Nop
		}
	}
	return cfg
}

// Events hands one applied batch over, in order. It may wait for room, never for a stream. The bytes of its
// events must not change until the batch has been processed; the stage copies what it keeps. While no stream is
// open nobody waits for events: the stage finds them with the first one, or at a tick.
func (s *Stage) Events(ctx context.Context, b wire.EventBatch) error {
	n := 0
	for i := range b.Events {
		n += inboundOverhead + len(b.Events[i].Key) + len(b.Events[i].KV) + len(b.Events[i].Prev)
	}
	if err := s.cfg.Self.Leave(ctx, eventsMsg{b, n}); err != nil {
		return err
	}
	if s.streams.Load() > 0 {
		s.cfg.Self.Nudge()
	}
	return nil
}

// Tick makes the stage look at its progress timers. Called about every 100 ms; never waits.
func (s *Stage) Tick() {
	s.tick.Store(true)
	s.wake()
}

// wake makes the loop look at its flags.
func (s *Stage) wake() {
	select {
	case s.flagged <- struct{}{}:
	default:
	}
}

// send waits for room in the mailbox.
func (s *Stage) send(ctx context.Context, m Inbound) error { return s.cfg.Self.Send(ctx, m) }

// retire hands a closed stream to the loop.
func (s *Stage) retire(st *Stream) {
	s.mu.Lock()
	s.retired = append(s.retired, st)
	s.mu.Unlock()
	s.wake()
}

func (s *Stage) takeRetired() []*Stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := s.retired
	s.retired = nil
	return taken
}

// Workers are the catch-up workers, for runtime to run beside the stage.
func (s *Stage) Workers() []*Worker { return s.workers }

// Run is the stage. It ends with mailbox.ErrClosed, the orderly end, once its mailbox is closed and empty.
func (s *Stage) Run(ctx context.Context) error {
	defer close(s.stopped)
	for {
		var paused <-chan time.Time
		if s.pause > 0 {
			paused = time.After(s.pause)
		}
		select {
		case <-s.cfg.In.Ready():
		case <-s.flagged:
		case <-paused:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := s.turn(); err != nil {
			return err
		}
	}
}

// turn processes whatever is in the mailbox.
func (s *Stage) turn() error {
	batch, err := s.cfg.In.TryReceive(s.batch[:0])
	if err != nil {
		return err
	}
	s.step(batch)
	clear(batch)
	s.batch = batch
	return nil
}

// step works on one batch of messages and on what is flagged.
func (s *Stage) step(batch []Inbound) {
	in, rev := tracing.Clock(), s.core.rev
	s.core.now = in
	if s.tick.Swap(false) {
		s.core.tick(s.cfg.Now())
		s.report()
	}
	bytes := 0
	for _, m := range batch {
		bytes += m.inboundBytes()
		if r, ok := m.(*result); ok {
			r.job.worker.busy = false
		}
		s.core.step(m, s.cfg.Now())
	}
	for _, st := range s.takeRetired() {
		s.core.closeStream(st)
	}
	if s.pause = 0; len(s.core.followers) > 0 {
		s.pause = s.core.notifyFollowers(s.cfg.Now())
	}
	s.core.handOver()
	if s.core.removeClosed(removalsMax + len(batch)) { // never slower than watchers are created
		s.wake()
	}
	s.dispatch()
	s.publish()
	if len(batch) > 0 {
		n := int32(len(batch))
		st := tracing.Stamp{In: in, Out: tracing.Clock(), Depth: n, Count: n, Bytes: int64(bytes)}
		if s.core.rev > rev {
			st.First, st.Last = uint64(rev+1), uint64(s.core.rev)
		}
		s.cfg.Meter.Record(st)
	}
}

// dispatch gives a scan to every idle worker. It never waits: an idle worker's place is free.
func (s *Stage) dispatch() {
	for _, w := range s.workers {
		if w.busy {
			continue
		}
		j := s.core.nextJob()
		if j == nil {
			return
		}
		j.worker, w.busy, w.from = w, true, j.from
		s.cfg.Metrics.Scans.Add(1)
		w.jobs <- j
	}
}

// publish sets the meters that follow every batch.
func (s *Stage) publish() {
	m, c := &s.cfg.Metrics, s.core
	m.Events.Add(float64(c.takeDelivered()))
	m.PendingEvents.Set(float64(s.pending.Load()))
	m.Watchers.Set(float64(c.total))
	m.SlowWatchers.Set(float64(c.counts[late]))
	m.Live.Set(float64(c.counts[live]))
	m.Future.Set(float64(c.counts[future]))
	m.Compacted.Set(float64(c.counts[compacted]))
	m.WindowBytes.Set(float64(c.window.bytes))
	if wants := c.wantsPrev > 0; wants != s.prev.Load() {
		s.prev.Store(wants)
	}
}

// WantsPrev says whether there is a watcher that wants previous values. It may be a moment late: events without
// them are always taken, and cost such a watcher a scan. Any goroutine.
func (s *Stage) WantsPrev() bool { return s.prev.Load() }

// report sets the meters that cost a walk, at every Tick.
func (s *Stage) report() {
	scanning, blocked, waiting := s.core.lag()
	s.cfg.Metrics.Blocked.Set(float64(waiting))
	s.cfg.Metrics.Scanning.Set(float64(s.core.counts[late] - waiting))
	s.cfg.Metrics.LagScanning.Set(float64(scanning))
	s.cfg.Metrics.LagBlocked.Set(float64(blocked))

	needed := s.core.rev + 1 - max(scanning, blocked)
	for _, w := range s.workers {
		if w.busy {
			needed = min(needed, w.from)
		}
	}
	if s.core.total == 0 {
		needed = 0
	}
	s.needed.Store(needed)
}

// OldestNeeded returns the oldest revision that a watcher had yet to receive at the last Tick, or 0 without watchers.
// Any goroutine may call it.
func (s *Stage) OldestNeeded() int64 { return s.needed.Load() }

// Worker carries out catch-up scans, one at a time.
type Worker struct {
	name  string    // fixed at New
	stage *Stage    // fixed at New
	jobs  chan *job // capacity 1: the stage sends only while busy is false
	busy  bool      // owned by the stage's loop
	from  int64     // likewise: the first revision of the scan, while busy
}

// Name is the worker's name in profiles and logs.
func (w *Worker) Name() string { return w.name }

// Run ends with mailbox.ErrClosed, the orderly end, when the stage has ended.
func (w *Worker) Run(ctx context.Context) error {
	pace := w.stage.cfg.Requests.Pace()
	for {
		select {
		case j := <-w.jobs:
			if err := w.serve(ctx, j, &pace); err != nil {
				return err
			}
		case <-w.stage.stopped:
			return mailbox.ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (w *Worker) serve(ctx context.Context, j *job, pace *courtesy.Pace) error {
	r, err := scan(j, w.stage.cfg.Views, pace)
	if err != nil {
		return fmt.Errorf("scan history from revision %d: %w", j.from, err)
	}
	return w.stage.send(ctx, r)
}
