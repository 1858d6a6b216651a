package rows

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch"
)

const (
	shapeClients = 16 // concurrent requests
	shapePrefix  = "/keys/"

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
	client
	factor
	figure string // that measure adds
}

// measure adds the member's CPU time per operation of work. It waits for background work such as database commits
// before and after, so that the setup's is excluded and work's own is included.
func (s *session) measure(work func() (ops int)) {
	_, before := s.awaitQuiet()
	ops := work()
	after, _ := s.awaitQuiet()
	s.t.AddPooled(s.figure, micros(after-before)/float64(ops), slices.Min)
}

// awaitQuiet returns the member's CPU clock at the start and at the end of its first quiet interval.
func (s *session) awaitQuiet() (start, end time.Duration) {
	end = s.t.Totals().CPU
	for range quietAttempts {
		s.t.Sleep(quietTime)
		if start, end = end, s.t.Totals().CPU; end-start < quietCPU {
			break
		}
	}
	return start, end
}

// measureAll measures n calls of do from some workers. Each call counts as the given number of operations.
func (s *session) measureAll(workers, n, each int, do func(i int)) {
	s.measure(func() int {
		s.t.Parallel(workers, n, do)
		return n * each
	})
}

// repeat measures an operation whose cost depends on the member's state, not on how often it has run.
func (s *session) repeat(workers int, do func(i int)) {
	s.measure(func() int {
		var done atomic.Int64
		began := time.Now()
		s.t.Parallel(workers, s.scale(repeatOps), func(i int) {
			if i < workers || time.Since(began) <= s.lengthen(repeatTime) {
				done.Add(1)
				do(i)
			}
		})
		return int(done.Load())
	})
}

// nth returns the i-th key of a shape. Keys sort by i.
func nth(i int) string { return fmt.Sprintf(shapePrefix+"%09d", i) }

// fillAs writes name(0) to name(n-1) in this order, in transactions of 100.
func (s *session) fillAs(n int, name func(int) string, opts ...clientv3.OpOption) {
	put := func(i int) clientv3.Op { return clientv3.OpPut(name(i), smallValue, opts...) }
	s.t.Check(launch.Fill(s.t, s, n, 1, 100, put))
}

// fill writes the first n keys.
func (s *session) fill(n int) { s.fillAs(n, nth) }

// write puts the i-th key.
func (s *session) write(i int) { s.put(nth(i), smallValue) }

func (s *session) writeFirst(int) { s.write(0) }

// list returns the operation that reads all keys, and expects this count and first key.
func (s *session) list(count int, first string, opts ...clientv3.OpOption) func(int) {
	opts = append([]clientv3.OpOption{clientv3.WithPrefix()}, opts...)
	return func(int) {
		resp, got := s.get(shapePrefix, opts...), ""
		if len(resp.Kvs) > 0 {
			got = string(resp.Kvs[0].Key)
		}
		expect(s.t, "the count", int(resp.Count), count)
		expect(s.t, "the first key", got, first)
	}
}
