package builtin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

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
	// Duration, if set, ends the run before Ops is reached. Such a run outlasts an unavailable member.
	Duration time.Duration
}

// Result is what the clients measured in a run.
type Result struct {
	Ops     int // that succeeded
	Failed  int
	Seconds []Second
	Elapsed time.Duration
	Latency *stats.Histogram
	// Mean is the mean time until a response.
	Mean time.Duration
	// Fifths are the responses per second in each fifth of the operations, or of a timed run.
	Fifths []float64
	// Writes is set if Elapsed and Latency last until the events are delivered. It ends with the writers' responses.
	Writes *Result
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
	// delivered, if set, waits for the events of this many writes. The watchers record their latencies.
	delivered func(ctx context.Context, writes int) error

	running    context.Context // ends on an interrupt, on the first error, or in Close
	stop       context.CancelCauseFunc
	background sync.WaitGroup
	dialed     []*clientv3.Client // the workload's own connections

	mu                sync.Mutex // guards below, which all clients or watchers write
	responses, events stats.Histogram
	waited            time.Duration // the sum of responses
	fifths            []time.Time   // when each fifth of the responses was complete
	window            window
	answered          time.Duration // from began until the latest response
	failed            int
	failure           error // the latest
}

// Prepare does everything that should not be measured: it opens the connections, writes the keys to be read, and
// starts watches and leases. Canceling ctx interrupts the job.
func (s *Session) Prepare(ctx context.Context, w Workload, spec Spec) (*Job, error) {
	j := &Job{session: s, spec: spec, value: string(noise(spec.Size))}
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
	var issued atomic.Int64
	var clients sync.WaitGroup
	j.began = time.Now()
	seconds := j.countSeconds()
	for i := range j.spec.Clients {
		clients.Go(func() {
			c, g := j.session.Conns[i%len(j.session.Conns)], rand.New(rand.NewPCG(seed, uint64(i)))
			for n := issued.Add(1); n <= int64(j.spec.Ops); n = issued.Add(1) {
				due, inTime := j.await(n)
				if !inTime || j.running.Err() != nil {
					return
				}
				j.step(c, g, due)
			}
		})
	}
	clients.Wait()
	// The wait for a lost member's last requests to time out is not part of the run.
	elapsed := max(j.answered, min(time.Since(j.began), j.spec.Duration))
	result := Result{Ops: j.responses.Count(), Failed: j.failed, Elapsed: elapsed, Latency: &j.responses}
	result.Seconds = seconds()
	if result.Ops == 0 {
		j.stop(cmp.Or(j.failure, errors.New("no operation began in time")))
	}
	result.Mean = j.waited / time.Duration(max(1, j.responses.Count()))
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

// await waits until the n-th operation is due or the job stops, and returns the due time. At a fixed rate that time
// does not depend on earlier responses, so a stall counts in the latency of every operation that it delays.
func (j *Job) await(n int64) (due time.Time, inTime bool) {
	now, end := time.Now(), j.began.Add(j.spec.Duration)
	inTime = j.spec.Duration == 0 || now.Before(end)
	if j.spec.Rate == 0 {
		return now, inTime
	}
	due = j.began.Add(time.Duration(float64(n) / j.spec.Rate * float64(time.Second)))
	if j.spec.Duration > 0 && due.After(end) {
		due, inTime = end, false
	}
	select {
	case <-time.After(time.Until(due)):
	case <-j.running.Done():
	}
	return due, inTime
}

func (j *Job) step(c *clientv3.Client, g *rand.Rand, due time.Time) {
	call, cancel := j.session.Request(j.running)
	defer cancel()
	switch err := j.operate(call, c, g, due); {
	case errors.Is(err, context.DeadlineExceeded):
		j.fail(fmt.Errorf("%s did not respond within %v (--command-timeout)", c.Endpoints()[0], j.session.Timeout))
	case unavailable(err):
		j.fail(fmt.Errorf("request to %s: %w", c.Endpoints()[0], err))
	case err != nil:
		j.stop(fmt.Errorf("request to %s: %w", c.Endpoints()[0], err))
	default:
		j.record(&j.responses, time.Since(due))
	}
}

// unavailable reports whether err is one that an election or a member's restart causes.
func unavailable(err error) bool {
	if known, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		return known.Code() == codes.Unavailable
	}
	return status.Code(err) == codes.Unavailable
}

// fail counts a temporary error in a timed run, and ends any other run.
func (j *Job) fail(err error) {
	if j.spec.Duration == 0 {
		j.stop(err)
		return
	}
	j.mu.Lock()
	j.failed, j.failure = j.failed+1, err
	j.window.failed++
	j.mu.Unlock()
	time.Sleep(failurePause)
}

func (j *Job) record(h *stats.Histogram, latency time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	h.Record(latency.Nanoseconds())
	if h == &j.responses {
		j.waited, j.answered = j.waited+latency, time.Since(j.began)
		j.window.latency.Record(latency.Nanoseconds())
		if fifth := j.spec.Ops / 5; fifth > 0 && h.Count()%fifth == 0 {
			j.fifths = append(j.fifths, time.Now())
		}
	}
}

// Close ends the job's watches, lease renewals and connections.
func (j *Job) Close() {
	j.stop(nil)
	j.background.Wait()
	for _, c := range j.dialed {
		_ = c.Close() // no request is in flight
	}
}
