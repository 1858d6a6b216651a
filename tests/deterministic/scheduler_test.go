package deterministic

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sort"
	"time"
)

// scheduler owns virtual time, the random source and the trace of one run.
type scheduler struct {
	rng    *rand.Rand
	now    time.Duration
	events []event // latest first
	hash   uint64
	out    io.Writer // receives the trace; nil for none
	err    error     // the first violation

	afterEvent func() // optional
}

type event struct {
	at  time.Duration
	run func()
}

// after schedules run. Events with the same time run in the order in which they were scheduled.
func (s *scheduler) after(delay time.Duration, run func()) {
	at := s.now + delay
	i := sort.Search(len(s.events), func(i int) bool { return s.events[i].at <= at })
	s.events = slices.Insert(s.events, i, event{at, run})
}

// runFor runs the events of the next period, or stops at a violation.
func (s *scheduler) runFor(period time.Duration) {
	end := s.now + period
	for n := len(s.events); s.err == nil && n > 0 && s.events[n-1].at <= end; n = len(s.events) {
		next := s.events[n-1]
		s.events, s.now = s.events[:n-1], next.at
		next.run()
		if s.afterEvent != nil {
			s.afterEvent()
		}
	}
	s.now = end
}

// trace adds an observation about a member to the trace and its hash.
func (s *scheduler) trace(member, what string, values ...uint64) {
	s.hash = mix(hashOf(hashOf(s.hash, member), what), uint64(s.now))
	for _, v := range values {
		s.hash = mix(s.hash, v)
	}
	if s.out != nil {
		_, _ = fmt.Fprintf(s.out, "%9.4f %s %s %v\n", s.now.Seconds(), member, what, slices.Clone(values))
	}
}

// mix is one round of FNV-1a.
func mix(hash, v uint64) uint64 { return (hash ^ v) * 1099511628211 }

func hashOf[T string | []byte](hash uint64, text T) uint64 {
	for i := range len(text) {
		hash = mix(hash, uint64(text[i]))
	}
	return hash
}

func (s *scheduler) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf("at %.4fs: %s", s.now.Seconds(), fmt.Sprintf(format, args...))
	}
}

func (s *scheduler) chance(p float64) bool { return p > 0 && s.rng.Float64() < p }

func (s *scheduler) upTo(limit time.Duration) time.Duration {
	return time.Duration(s.rng.Int64N(int64(limit) + 1))
}

func pick[T any](rng *rand.Rand, options ...T) T { return options[rng.IntN(len(options))] }
