package shapes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

const (
	runMax  = time.Minute // of one run, at a factor of 1
	clients = 16          // concurrent requests
	txnPuts = 100

	// A repeated operation ends after repeatOps, or earlier after repeatTime.
	repeatOps  = 3000
	repeatTime = 700 * time.Millisecond

	// A member is quiet if it uses less than quietCPU in quietTime, which exceeds both servers' commit interval.
	quietTime     = 120 * time.Millisecond
	quietCPU      = 4 * time.Millisecond
	quietAttempts = 15
)

var smallValue = strings.Repeat("v", 64)

// session is one run of a shape on a new member.
type session struct {
	*clientv3.Client
	member *process.Daemon
	proxy  *process.Daemon // nil, unless the client goes through one
	factor float64
	micros float64 // set by measure
}

// runOnce starts a member, runs a shape at size n and removes the member.
func (o options) runOnce(ctx context.Context, server launch.Server, sh shape, n int) (_ cost, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(max(1, o.factor)*float64(runMax)))
	defer cancel()
	c, err := launch.Start(ctx, o.Config(server, 1, launch.LargeQuota, "--bcrypt-cost=4"), nil)
	if err != nil {
		return cost{}, fmt.Errorf("start %s: %w", server.Name, err)
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	d := c.FirstLeader
	defer func() {
		if err = launch.Explain(d, err); err != nil {
			err = fmt.Errorf("%s at size %d: %w", server.Name, n, err)
		}
	}()
	s := &session{member: d, factor: o.factor}
	if s.Client, err = c.Client(d); err != nil {
		return cost{}, err
	}
	defer func() { _ = s.Close() }() // a login replaces the client
	defer func() {
		if s.proxy != nil {
			s.proxy.Kill()
		}
	}()
	err = sh.Load.run(ctx, s, n)
	if err != nil {
		return cost{}, err
	}
	peak, err := sum(s, func(pid int) (int64, error) {
		memory, err := process.ReadMemory(pid)
		return memory.Peak, err
	})
	return cost{micros: s.micros, peak: peak}, err
}

// sum adds up a figure of the member and of its proxy.
func sum[T ~int64](s *session, read func(pid int) (T, error)) (T, error) {
	total, err := read(s.member.PID())
	if err != nil || s.proxy == nil {
		return total, err
	}
	more, err := read(s.proxy.PID())
	return total + more, err
}

// measure records the member's CPU time per operation of work. It waits for background work such as database commits
// before and after, so that the setup's is excluded and work's own is included.
func (s *session) measure(ctx context.Context, work func() (ops int, err error)) error {
	_, before, err := s.awaitQuiet(ctx)
	if err != nil {
		return err
	}
	ops, err := work()
	if err != nil {
		return err
	}
	after, _, err := s.awaitQuiet(ctx)
	s.micros = float64(after-before) / float64(time.Microsecond) / float64(ops)
	return err
}

// awaitQuiet returns the member's CPU clock at the start and at the end of its first quiet interval.
func (s *session) awaitQuiet(ctx context.Context) (start, end time.Duration, err error) {
	end, err = sum(s, process.CPUTime)
	for i := 0; err == nil && i < quietAttempts; i++ {
		if err := sleep.OrError(ctx, quietTime); err != nil {
			return 0, 0, err
		}
		start = end
		if end, err = sum(s, process.CPUTime); end-start < quietCPU {
			break
		}
	}
	return start, end, err
}

// operation is the i-th request of a load. It also checks the response.
type operation func(ctx context.Context, i int) error

// measureAll measures n operations from concurrent clients.
func (s *session) measureAll(ctx context.Context, n int, op operation) error {
	return s.measure(ctx, func() (int, error) { return n, loop.Parallel(ctx, clients, n, op) })
}

// repeat measures an operation whose cost depends on the member's state, not on how often it has run.
func (s *session) repeat(ctx context.Context, workers int, op operation) error {
	return s.measure(ctx, func() (int, error) {
		var done atomic.Int64
		began, limit := time.Now(), time.Duration(max(1, s.factor)*float64(repeatTime))
		err := loop.Parallel(ctx, workers, scaled(repeatOps, s.factor), func(ctx context.Context, i int) error {
			if i >= workers && time.Since(began) > limit {
				return nil
			}
			done.Add(1)
			return op(ctx, i)
		})
		return int(done.Load()), err
	})
}

const prefix = "/keys/"

// key returns the i-th key. Keys sort by i.
func key(i int) string { return fmt.Sprintf(prefix+"%09d", i) }

// fill writes name(0) to name(n-1) in this order, in transactions.
func (s *session) fill(ctx context.Context, n int, name func(int) string, opts ...clientv3.OpOption) error {
	put := func(i int) clientv3.Op { return clientv3.OpPut(name(i), smallValue, opts...) }
	return launch.Fill(ctx, s, n, 1, txnPuts, put)
}

// put returns the operation that writes name(i).
func (s *session) put(name func(int) string, opts ...clientv3.OpOption) operation {
	return func(ctx context.Context, i int) error {
		_, err := s.Put(ctx, name(i), smallValue, opts...)
		return err
	}
}

// always returns a name that does not depend on i.
func always(name string) func(int) string { return func(int) string { return name } }

// expect returns an error if a response differs from what the shape relies on.
func expect[T comparable](what string, got, want T) error {
	if got != want {
		return fmt.Errorf("%s is %v, want %v", what, got, want)
	}
	return nil
}
