package statuspage

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/internal/mailboxes"
	"sluice/internal/periodic"
	"sluice/internal/steps"
	"sluice/mailbox"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

const (
	// sampleEvery is the time between two readings.
	sampleEvery = time.Second
	// longWindow and shortWindow are what rates and percentiles, and the worst of late, are over.
	longWindow  = 10 * time.Second
	shortWindow = 2 * time.Second
	// readingsMax covers the long window and what the ticker is late.
	readingsMax = 13
)

// reading is all meters at one moment.
type reading struct {
	at             time.Time
	boxes          []mailbox.Stats
	stages         []metrics.Reading
	requests       []metrics.RequestReading
	quorum, commit metrics.DurationsReading
	reads, applied float64
	gates          map[string]gateReading
	steps          []steps.Time
}

func (r *reading) box(name string) *mailbox.Stats {
	for i := range r.boxes {
		if r.boxes[i].Name == name {
			return &r.boxes[i]
		}
	}
	return &mailbox.Stats{}
}

func (r *reading) request(method string) *metrics.RequestReading {
	for i := range r.requests {
		if r.requests[i].Method == method {
			return &r.requests[i]
		}
	}
	return &metrics.RequestReading{}
}

func (r *reading) stage(name string) *metrics.Reading {
	for i := range r.stages {
		if r.stages[i].Name == name {
			return &r.stages[i]
		}
	}
	return &metrics.Reading{}
}

// sampler keeps the newest readings of a member's meters.
type sampler struct {
	metrics *metrics.Metrics
	tracer  *tracing.Tracer // may be nil
	now     func() time.Time

	mu   sync.Mutex // guards below: Run writes, who asks reads
	ring [readingsMax]reading
	next int
}

// run takes a reading, and calls also, every second until ctx ends.
func (s *sampler) run(ctx context.Context, also func()) {
	tick := periodic.NewTicker(sampleEvery)
	defer tick.Stop()
	for {
		s.sample()
		also()
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// sample takes a reading into the place, and the memory, of the oldest.
func (s *sampler) sample() {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.ring[s.next]
	s.read(r)
	s.next = (s.next + 1) % readingsMax
}

func (s *sampler) read(r *reading) {
	boxes, stages := s.metrics.Flow()
	r.at, r.boxes, r.stages = s.now(), r.boxes[:0], r.stages[:0]
	for _, b := range boxes {
		stats := b.Stats()
		if spec, _ := mailboxes.Lookup(stats.Name); !spec.Background {
			r.boxes = append(r.boxes, stats)
		}
	}
	for _, st := range stages {
		r.stages = append(r.stages, st.Read())
	}
	r.requests, r.gates = s.metrics.Requests(), readGates(s.metrics)
	r.steps = s.tracer.StepTimes()
	r.quorum, r.commit = s.metrics.Own.RaftQuorum.Read(), s.metrics.Own.RaftCommit.Read()
	r.reads, r.applied = metrics.Value(s.metrics.Ranges), metrics.Value(s.metrics.ProposalsApplied)
}

// meters fills in what the meters tell now, against what they told a window ago.
func (s *sampler) meters(f *Figures) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var now reading
	s.read(&now)
	long, short := s.ago(now.at, longWindow), s.ago(now.at, shortWindow)
	if long == nil {
		long, short = &now, &now
	}
	window := now.at.Sub(long.at).Seconds()
	rate := func(delta float64) float64 {
		if window <= 0 {
			return 0
		}
		return round(max(delta, 0) / window)
	}
	f.At, f.Window = now.at, round(window)
	f.Reads, f.Writes = rate(now.reads-long.reads), rate(now.applied-long.applied)
	f.Quorum = spread(now.quorum.Counts[:], long.quorum.Counts[:], short.quorum.Counts[:])
	f.Commit = spread(now.commit.Counts[:], long.commit.Counts[:], short.commit.Counts[:])
	f.Requests = requestsOf(now.requests, long, short, rate)
	load, latencies := loadOf(now.requests, now.steps)
	earlier, _ := loadOf(long.requests, long.steps)
	f.Load, f.Latencies = new(load.Since(earlier)), latencies
	f.Gates = gatesOf(now.gates, long.gates, rate)
	f.Turns = make([]Turns, 0, 2)
	for _, t := range s.metrics.Turns() {
		f.Turns = append(f.Turns, Turns{Name: t.Name, Waiting: t.Waiting, Bytes: t.Bytes, Clients: t.Clients})
	}
	f.Mailboxes, f.Stages = make([]Mailbox, 0, len(now.boxes)), make([]Stage, 0, len(now.stages)) // lists, also without any
	for i := range now.boxes {
		box := mailboxOf(&now.boxes[i], long, short, rate)
		for _, setting := range s.metrics.MailboxSettings(box.Name) {
			box.Setting = strings.TrimSpace(box.Setting + " " + setting.Name + "=" + setting.Text)
		}
		f.Mailboxes = append(f.Mailboxes, box)
	}
	for i := range now.stages {
		f.Stages = append(f.Stages, stageOf(&now.stages[i], long, short, rate, window))
	}
}

// requestsOf are the methods that were called within the window, the most called first.
func requestsOf(now []metrics.RequestReading, long, short *reading, rate func(float64) float64) []Request {
	list := make([]Request, 0, len(now))
	for i := range now {
		r := &now[i]
		took := spread(r.Took.Counts[:], long.request(r.Method).Took.Counts[:], short.request(r.Method).Took.Counts[:])
		if took.Count > 0 {
			list = append(list, Request{Method: r.Method, Rate: rate(float64(took.Count)), Took: took})
		}
	}
	slices.SortFunc(list, func(a, b Request) int {
		return cmp.Or(cmp.Compare(b.Took.Count, a.Took.Count), cmp.Compare(a.Method, b.Method))
	})
	return list
}

// ago is the newest reading that is at least so old, else the oldest; nil when there is none.
func (s *sampler) ago(now time.Time, d time.Duration) (found *reading) {
	for i := range readingsMax {
		r := &s.ring[(s.next+readingsMax-1-i)%readingsMax]
		if r.at.IsZero() {
			break
		}
		found = r
		if now.Sub(r.at) >= d {
			break
		}
	}
	return found
}

func mailboxOf(now *mailbox.Stats, long, short *reading, rate func(float64) float64) Mailbox {
	before, late := long.box(now.Name), short.box(now.Name)
	b := Mailbox{
		Name: now.Name, Stage: owner(now.Name), Depth: now.Depth, Capacity: now.Capacity, Bytes: now.Bytes,
		BytesMax: now.BytesMax, HighWater: now.HighWater,
		Rate:     rate(grown(now.Enqueued, before.Enqueued)),
		Rejected: rate(grown(now.Rejected-now.Replaced, before.Rejected-before.Replaced)),
		Blocked:  rate(grown(now.Waited, before.Waited)),
		Wait:     spread(now.WaitBuckets[:], before.WaitBuckets[:], late.WaitBuckets[:]),
		Oldest:   micros(now.Oldest), InHand: micros(now.InHand),
	}
	if n := grown(now.Batches, before.Batches); n > 0 {
		b.Batch = round(grown(now.Received, before.Received) / n)
	}
	return b
}

func stageOf(now *metrics.Reading, long, short *reading, rate func(float64) float64, window float64) Stage {
	before, late := long.stage(now.Name), short.stage(now.Name)
	s := Stage{
		Name: now.Name, Batches: rate(grown(now.Batches, before.Batches)), Items: rate(grown(now.Items, before.Items)),
		Bytes:   rate(grown(now.Bytes, before.Bytes)),
		Service: spread(now.Service.Counts[:], before.Service.Counts[:], late.Service.Counts[:]),
	}
	if window > 0 {
		s.Busy = round(min((now.Service.Sum-before.Service.Sum).Seconds()/window, 1))
	}
	if n := grown(now.Batches, before.Batches); n > 0 {
		s.Batch = round(grown(now.Items, before.Items) / n)
	}
	if now.Sync.Sum > 0 {
		w := spread(now.Write.Counts[:], before.Write.Counts[:], late.Write.Counts[:])
		y := spread(now.Sync.Counts[:], before.Sync.Counts[:], late.Sync.Counts[:])
		s.Write, s.Fsync = &w, &y
		s.FsyncMean = micros((now.Sync.Sum - before.Sync.Sum) / time.Duration(max(y.Count, 1)))
	}
	return s
}

// grown is how much a counter has grown; one that began anew has grown by all that it has.
func grown(now, before uint64) float64 {
	if before > now {
		return float64(now)
	}
	return float64(now - before)
}

// owner returns the stage of a mailbox, or the mailbox's own name if it has none.
func owner(box string) string {
	if spec, found := mailboxes.Lookup(box); found && spec.Stage != mailboxes.NoStage {
		return spec.Stage
	}
	return box
}
