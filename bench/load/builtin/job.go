package builtin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/bench/load/loop"
	"sluice/bench/stats"
)

// failurePause keeps a client from spinning while its member is unavailable.
const failurePause = 100 * time.Millisecond

// Spec is the size of a run.
type Spec struct {
	Clients  int // concurrent requests
	Ops      int
	Size     int // of a value, in bytes
	Keys     int
	Watchers int // in the watch workload
	// Rate is the number of operations that are due per second. With 0, each client sends without a pause.
	Rate float64
	// Speed is the multiple of a recording's pace; see Replay. It needs a Duration.
	Speed float64
	// Duration, if set, ends the run before Ops is reached. Such a run outlasts an unavailable member.
	Duration time.Duration
}

// Result is what the clients measured in a run.
type Result struct {
	Ops     int // that succeeded
	Failed  int
	Seconds []Second
	Elapsed time.Duration
	Latency *stats.Histogram // of failed operations too
	// Mean is the mean time until a response.
	Mean time.Duration
	// Fifths are the responses per second in each fifth of the operations, or of a timed run.
	Fifths []float64
	// Writes is set if Elapsed and Latency last until the events are delivered. It ends with the writers' responses.
	Writes *Result
	// Traffic is set for a replay.
	Traffic *Traffic
}

// Job is a prepared run of one workload. The caller must call Close.
type Job struct {
	// EachSecond, if set, is called during Run, one call at a time.
	EachSecond func(Second)

	session *Session
	began   time.Time
	spec    Spec
	value   string
	operate func(ctx context.Context, c *clientv3.Client, g *rand.Rand, due time.Time) error
	paced   func()         // if set, it sends all operations in place of operate
	traffic func() Traffic // may be nil
	// delivered, if set, waits for the events of this many writes. The watchers record their latencies.
	delivered func(ctx context.Context, writes int) error

	running    context.Context // ends on an interrupt, on the first error, or in Close
	stop       context.CancelCauseFunc
	background sync.WaitGroup
	dialed     []*clientv3.Client // the workload's own connections

	mu        sync.Mutex // guards below, which all clients or watchers write
	calls     loop.Tally
	events    stats.Histogram
	waited    time.Duration // the sum of responses
	fifths    []time.Time   // when each fifth of the responses was complete
	window    *loop.Tally   // the current Second
	responded time.Duration // from began until the latest response
}

// Prepare does everything that should not be measured: it opens the connections, writes the keys to be read, and
// starts watches and leases. Canceling ctx interrupts the job.
func (s *Session) Prepare(ctx context.Context, w Workload, spec Spec) (*Job, error) {
	j := &Job{session: s, spec: spec, value: string(Noise(spec.Size))}
	j.running, j.stop = context.WithCancelCause(ctx)
	err := s.warmUp(ctx)
	s.written = s.written || err == nil
	if err == nil && w.fills != "" {
		err = s.fill(ctx, w.fills, spec)
	}
	if err == nil {
		err = w.prepare(j.running, j)
	}
	if err != nil {
		j.Close()
		return nil, err
	}
	return j, nil
}

func (s *Session) warmUp(ctx context.Context) error {
	for _, c := range s.Conns {
		call, cancel := context.WithTimeout(ctx, s.Timeout)
		_, err := c.Get(call, s.Prefix)
		cancel()
		if err != nil {
			return fmt.Errorf("read from %s: %w", c.Endpoints()[0], err)
		}
	}
	return nil
}

// Run performs spec.Ops operations, or as many as begin within spec.Duration. It stops at the first error that it
// cannot outlast. When it returns, no request is in flight.
func (j *Job) Run(seed uint64) (Result, error) {
	j.began = time.Now()
	seconds := j.countSeconds()
	if j.paced != nil {
		j.paced()
	} else {
		j.send(seed)
	}
	// The wait for a lost member's last requests to time out is not part of the run.
	elapsed := max(j.responded, min(time.Since(j.began), j.spec.Duration))
	result := Result{Ops: j.calls.Succeeded, Failed: j.calls.Failed, Elapsed: elapsed, Latency: &j.calls.Latency}
	result.Seconds = seconds()
	if j.traffic != nil {
		result.Traffic = new(j.traffic())
	}
	if result.Ops == 0 {
		j.stop(cmp.Or(j.calls.FirstErr, errors.New("no operation began in time")))
	}
	result.Mean = j.waited / time.Duration(max(1, result.Ops))
	from := j.began
	for _, to := range j.fifths {
		result.Fifths, from = append(result.Fifths, float64(j.spec.Ops/5)/max(to.Sub(from), 1).Seconds()), to
	}
	if j.spec.Duration > 0 {
		result.Fifths = fifthsOf(result.Seconds)
	}
	if j.delivered != nil {
		written := time.Now()
		if err := j.delivered(j.running, result.Ops); err != nil {
			j.stop(err)
		}
		writes := result
		result.Elapsed += time.Since(written)
		j.mu.Lock() // the event of a failed write may still arrive
		result.Latency, result.Fifths, result.Writes = new(j.events), nil, &writes
		j.mu.Unlock()
	}
	return result, context.Cause(j.running)
}

// send runs the clients. A timed run lasts for its duration, unless it reaches spec.Ops or stops.
func (j *Job) send(seed uint64) {
	plan := loop.Plan{InFlight: j.spec.Clients, Calls: j.spec.Ops, Rate: j.spec.Rate, Tolerant: true}
	if plan.Rate > 0 {
		plan.Start = j.began.Add(time.Duration(float64(time.Second) / plan.Rate))
	}
	if j.spec.Duration > 0 {
		timed, cancel := context.WithDeadline(j.running, j.began.Add(j.spec.Duration))
		defer cancel()
		plan.Done = timed.Done()
	}
	random := make([]*rand.Rand, j.spec.Clients)
	for slot := range random {
		random[slot] = rand.New(rand.NewPCG(seed, uint64(slot)))
	}
	_ = plan.Run(j.running, func(ctx context.Context, call loop.Call) error { // Run reports the cause of j.running
		c := j.session.Conns[call.Slot%len(j.session.Conns)]
		return j.step(ctx, c, func(ctx context.Context) error { return j.operate(ctx, c, random[call.Slot], call.Due) })
	}, j.record)
}

// step performs one operation. An error stops the job, unless it is temporary and the run is timed.
func (j *Job) step(ctx context.Context, c *clientv3.Client, operate func(context.Context) error) error {
	ctx, cancel := j.session.Request(ctx)
	defer cancel()
	err := operate(ctx)
	if err == nil {
		return nil
	}
	timedOut := errors.Is(err, context.DeadlineExceeded)
	temporary := timedOut || unavailable(err)
	if timedOut {
		err = fmt.Errorf("%s did not respond within %v (--command-timeout)", c.Endpoints()[0], j.session.Timeout)
	} else {
		err = fmt.Errorf("request to %s: %w", c.Endpoints()[0], err)
	}
	if !temporary || j.spec.Duration == 0 {
		j.stop(err)
	}
	return err
}

// unavailable reports whether err is one that an election or a member's restart causes.
func unavailable(err error) bool {
	if known, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		return known.Code() == codes.Unavailable
	}
	return status.Code(err) == codes.Unavailable
}

// record counts an operation. After a failure, its client pauses.
func (j *Job) record(o loop.Outcome) {
	j.count(o)
	if o.Err != nil && j.running.Err() == nil {
		time.Sleep(failurePause)
	}
}

// count counts an operation, unless the end of the job has cut it off.
func (j *Job) count(o loop.Outcome) {
	if o.Err != nil && j.running.Err() != nil {
		return
	}
	j.mu.Lock()
	j.calls.Add(o)
	j.window.Add(o)
	if o.Err == nil {
		j.waited, j.responded = j.waited+o.Latency(), o.Ended.Sub(j.began)
		if fifth := j.spec.Ops / 5; fifth > 0 && j.calls.Succeeded%fifth == 0 {
			j.fifths = append(j.fifths, o.Ended)
		}
	}
	j.mu.Unlock()
}

func (j *Job) recordEvent(delay time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.events.Record(delay.Nanoseconds())
}

// Close ends the job's watches, lease renewals and connections.
func (j *Job) Close() {
	j.stop(nil)
	j.background.Wait()
	for _, c := range j.dialed {
		_ = c.Close() // no request is in flight
	}
}
