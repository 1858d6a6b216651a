package fleet

import (
	"context"
	"errors"
	"time"

	"sluice/bench/load/loop"
)

const (
	// sendersMax bounds the requests in flight, about as the limits of three API servers do.
	sendersMax = 1024
	// backlogMax bounds the requests that are due and wait for a sender. Further ones fail.
	backlogMax = 1 << 16
	// stride is a prime above any number of objects, so that its multiples visit each object once.
	stride = 1_000_000_007
)

var errBacklog = errors.New("too many requests wait for earlier ones")

// request is one request of a stream.
type request struct {
	resource  Resource
	verb      Verb
	object    int
	apiServer int
	stamp     stamp
}

// schedule is the position of a stream.
type schedule struct {
	Stream
	objects int
	sent    int
	due     time.Duration
}

// next returns the request that is due, and schedules the one after it.
func (s *schedule) next(phase *record) request {
	q := request{resource: s.Resource, verb: s.Verb, apiServer: s.sent % apiServers, stamp: stamp{s.due, phase.index}}
	n := s.sent
	if s.Verb == Churn {
		// Several pods change at once. Each gets its writes about a second apart.
		spacing := 1 + int(s.Rate/podWrites)
		n = n/podWrites + (podWrites-1-n%podWrites)*spacing
	}
	if s.objects > 0 {
		q.object = int(int64(n) * stride % int64(s.objects))
	}
	s.sent++
	s.due += time.Duration(float64(time.Second) / s.rate(phase.pace))
	return q
}

// earliest returns the stream whose request is due first.
func earliest(streams []schedule) *schedule {
	first := &streams[0]
	for i := range streams {
		if streams[i].due < first.due {
			first = &streams[i]
		}
	}
	return first
}

// generate sends the model's requests until ctx ends, and then waits for those in flight. A request is due at a time
// that does not depend on earlier responses. If abandon has ended too, requests that wait for a sender are dropped.
func (t *trial) generate(ctx, abandon context.Context) {
	senders := make([]sender, sendersMax)
	loop.Open[request]{
		Schedule: &traffic{trial: t, streams: t.schedules()}, Done: ctx.Done(), InFlight: sendersMax, Backlog: backlogMax,
		Refuse: func(q request) { t.recorder.finish(q, t.now(), errBacklog) },
	}.Run(abandon, func(slot int, q request) {
		senders[slot].store = t.store
		err := senders[slot].send(abandon, q)
		t.recorder.finish(q, t.now(), err)
	})
}

// traffic merges the model's streams into one loop.Schedule.
type traffic struct {
	trial    *trial
	streams  []schedule
	earliest *schedule
}

func (m *traffic) Next() (time.Time, bool) {
	m.earliest = earliest(m.streams)
	return time.Now().Add(m.earliest.due - m.trial.now()), true
}

func (m *traffic) Take() request {
	s := m.earliest
	return s.next(m.trial.recorder.issue(s.Verb, m.trial.now()-s.due))
}

func (t *trial) schedules() []schedule {
	all, now := make([]schedule, len(t.model.Streams)), t.now()
	for i, s := range t.model.Streams {
		// The streams start apart, or those with related rates would always send together.
		offset := float64(time.Second) / s.Rate * float64(i) / float64(len(all))
		all[i] = schedule{Stream: s, due: now + time.Duration(offset)}
		if s.Resource != Events {
			all[i].objects = t.model.Objects[s.Resource]
		}
	}
	return all
}
