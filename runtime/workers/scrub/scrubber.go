package scrub

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"sluice/internal/pacer"
	"sluice/internal/periodic"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/courtesy"
)

const (
	tickInterval = 100 * time.Millisecond
	// portionTime is how long a check reads between two permits.
	portionTime = 10 * time.Millisecond
	inboxMax    = 64 // received messages; more are refused
	sendsMax    = 64 // messages in flight; more are dropped
)

var (
	errBusy     = errors.New("too many scrub messages are waiting")
	errTimeout  = errors.New("the slice was not checked in time")
	errDraining = errors.New("the database file must be remapped")
)

// Ports are the blocking operations that a Scrubber needs besides its Config.
type Ports struct {
	Call     func(ctx context.Context, to uint64, name string, request []byte) ([]byte, error)
	Propose  func(ctx context.Context, token uint64) error // proposes apply.Mark(token)
	Draining func() bool                                   // the backend waits for views to end
	Requests *courtesy.Requests                            // that checks give way to
}

// Scrubber runs a Node. Run and RunReader must both run. Its other methods are safe for concurrent use.
type Scrubber struct {
	env   worker.Env
	ports Ports
	node  *Node

	inbox     chan message
	results   chan Result
	failed    chan uint64 // tokens
	requested worker.Signal
	queued    worker.Signal

	// Owned by Run.
	spawn func(task func(context.Context))

	mu     sync.Mutex // guards the rest: apply and Run queue jobs, RunReader takes them
	jobs   []queuedJob
	closed bool
}

type queuedJob struct {
	Job
	at time.Time
}

// New returns the Scrubber of the member env.
func New(env worker.Env, cfg Config, ports Ports) *Scrubber {
	s := &Scrubber{
		env: env, ports: ports, inbox: make(chan message, inboxMax), results: make(chan Result),
		failed: make(chan uint64), requested: worker.NewSignal(), queued: worker.NewSignal(),
	}
	s.node = NewNode(env.ID, rand.Uint64(), time.Now(), env.Log, cfg, host{s})
	return s
}

// RequestPass asks for a pass, also if periodic scrubbing is off. It does not block, and may be called repeatedly.
func (s *Scrubber) RequestPass() { s.requested.Notify() }

// Marked implements apply.Config.Marked.
func (s *Scrubber) Marked(token uint64, acquire func() *apply.View) { s.node.Marked(token, acquire) }

// Serve responds to Call.
func (s *Scrubber) Serve(request []byte) ([]byte, error) {
	m, err := decode(request, s.env.ID)
	if err != nil {
		return nil, err
	}
	select {
	case s.inbox <- m:
		return nil, nil
	default:
		return nil, errBusy
	}
}

// Run feeds the Node until the member stops.
func (s *Scrubber) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := worker.UntilStop(ctx, s.env)
	defer cancel()
	slots := make(chan struct{}, sendsMax)
	s.spawn = func(task func(context.Context)) {
		select {
		case slots <- struct{}{}:
			tasks.Go(func() { task(ctx); <-slots })
		default: // the round times out and is repeated
		}
	}
	ticker := periodic.NewTicker(tickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			s.node.Tick(time.Now())
		case m := <-s.inbox:
			s.node.receive(time.Now(), m)
		case result := <-s.results:
			s.node.Checked(time.Now(), result)
		case token := <-s.failed:
			s.node.ProposalFailed(time.Now(), token)
		case <-s.requested:
			s.node.RequestPass()
		case <-ctx.Done():
			return nil
		}
	}
}

// RunReader runs the jobs until the member stops.
func (s *Scrubber) RunReader(ctx context.Context) error {
	ctx, cancel := worker.UntilStop(ctx, s.env)
	defer cancel()
	defer s.closeJobs()
	for {
		job, ok := s.takeJob()
		if !ok {
			select {
			case <-s.queued:
				continue
			case <-ctx.Done():
				return nil
			}
		}
		select {
		case s.results <- s.check(ctx, job):
		case <-ctx.Done():
			return nil
		}
	}
}

// check runs a job. It lets client requests and the log go first, and gives up when it has taken too long.
func (s *Scrubber) check(ctx context.Context, job queuedJob) Result {
	if job.view == nil {
		job.at = time.Now()
	}
	pace, timeout := s.ports.Requests.Pace(), s.node.cfg.ViewTimeout
	late := func() bool { return time.Since(job.at) >= timeout/4 } // then finishing matters more
	reads := s.env.Pacer.Begin(pacer.Scrub, func() bool { return late() || s.ports.Draining() })
	defer reads.End()
	var began time.Time // of the portion
	return job.Run(func() error {
		switch {
		case time.Since(job.at) > timeout:
			return errTimeout
		case s.ports.Draining():
			return errDraining
		case !late():
			pace.GiveWay()
		}
		if time.Since(began) >= portionTime {
			reads.Done(SliceBytes) // the size matters only to jobs that must keep up with the log
			reads.Permit(ctx.Done(), 0)
			reads.Start()
			began = time.Now()
		}
		return ctx.Err()
	})
}

func (s *Scrubber) takeJob() (job queuedJob, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.jobs) == 0 {
		return job, false
	}
	job, s.jobs[0], s.jobs = s.jobs[0], queuedJob{}, s.jobs[1:]
	return job, true
}

func (s *Scrubber) closeJobs() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, job := range s.jobs {
		job.Discard()
	}
	s.jobs, s.closed = nil, true
}

// host implements Host.
type host struct{ *Scrubber }

func (h host) Send(to uint64, message []byte) {
	h.spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, h.env.RequestTimeout)
		defer cancel()
		_, _ = h.ports.Call(ctx, to, Call, message) // the protocol tolerates loss
	})
}

func (h host) Propose(token uint64) {
	h.spawn(func(ctx context.Context) {
		if h.ports.Propose(ctx, token) == nil {
			return
		}
		select {
		case h.failed <- token:
		case <-ctx.Done():
		}
	})
}

// Queue keeps at most one job of a round, the latest, and one of a self-check.
func (h host) Queue(job Job) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		job.Discard()
		return
	}
	defer h.queued.Notify()
	for i, old := range h.jobs {
		if old.view != nil && job.view != nil {
			old.Discard()
			h.jobs[i] = queuedJob{job, time.Now()}
			return
		}
	}
	h.jobs = append(h.jobs, queuedJob{job, time.Now()})
}
