package loads

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice/internal/calls"
	"sluice/internal/periodic"
	"sluice/internal/sleep"
)

const (
	// A little over a minute is kept, as slotsMax slots of slotSpan each. Every minute of the clock begins a slot.
	slotSpan = 5 * time.Second
	slotsMax = 14
	// A slot begins by counting every call. After each samplesPerLevel calls, it counts half as many.
	samplesPerLevel = 10_000
	// sampleWork is the working time that makes a call as likely to be sampled as one more request would.
	sampleWork = 50 * time.Microsecond
)

// Tracker counts the calls of the last minute. It is safe for concurrent use.
type Tracker struct {
	connections connections

	level atomic.Uint32 // one in 2^level small calls is counted; written under mu, read by every call

	mu      sync.Mutex // guards the fields below: sampled calls and Run write, reports read
	current tally
	began   time.Time // of current
	samples int       // in current
	slots   []slot    // the oldest first; a slot never changes

	Leases Leases
}

type slot struct {
	began, ended time.Time
	tables       [dimensions]Table
}

// NewTracker returns a Tracker without any calls.
func NewTracker() *Tracker { return &Tracker{began: time.Now()} }

// Sample decides whether to count a call or message, given its size and the time for which it kept a core busy. It
// returns how many calls this one stands for, or 0. It takes no lock.
func (t *Tracker) Sample(bytes int, work time.Duration) float64 {
	all, own := uint64(1)<<t.level.Load(), uint64(1+bytes/requestBytes+int(work/sampleWork))
	switch {
	case own >= all:
		return 1
	case rand.Uint64()&(all-1) < own:
		return float64(all) / float64(own)
	}
	return 0
}

// Call is a finished call.
type Call struct {
	Source
	Load
	Method  string
	Address string // of its connection
	// Work is the time for which the member has read or applied it. It is 0 if the call can only have touched little
	// data: if such a call took long, the member was preempted.
	Work time.Duration
	// Range is the start of the keys on which it has probably worked.
	Range []byte
}

// Finish counts a call. It takes a lock only for a sampled one.
func (t *Tracker) Finish(c *Call) {
	if times := t.Sample(int(c.Received+c.Sent), c.Work); times > 0 {
		t.Add(c.Source, c.Load, times)
	}
	t.addWork(c)
}

// Waited counts a call, or a step of one, that may be a flood or its victim. It takes no lock. The times are
// nanoseconds.
func (t *Tracker) Waited(from calls.Client, writtenBytes int64, work time.Duration, arrived, ended int64) {
	const largeWrite = 64 << 10
	if work < workMin || writtenBytes > largeWrite { // an expensive read is slow by itself
		t.connections.add(from.Host, cmp.Or(from.User, from.Certificate), writtenBytes, arrived, ended)
	}
}

// Traffic returns the traffic since its previous call, which was elapsed ago. Only one goroutine may call it.
func (t *Tracker) Traffic(elapsed time.Duration) Traffic { return t.connections.take(elapsed) }

// Add counts a load that is no whole call, such as a message on a stream. times is the result of Sample, and must be
// positive.
func (t *Tracker) Add(from Source, l Load, times float64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current.add(from, l, times)
	t.samples++
	if t.samples%samplesPerLevel == 0 {
		const levelMax = 20
		t.level.Store(min(t.level.Load()+1, levelMax))
	}
}

// Run ages the counts until ctx ends. liveLease reports whether a lease still exists.
func (t *Tracker) Run(ctx context.Context, liveLease func(id int64) bool) {
	for sleep.For(ctx, periodic.OnGrid(time.Until(time.Now().Truncate(slotSpan).Add(slotSpan)))) {
		t.rotate()
		t.Leases.prune(liveLease)
	}
}

// rotate completes the current slot.
func (t *Tracker) rotate() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.slots = append(t.slots[max(len(t.slots)+1-slotsMax, 0):], slot{t.began, time.Now(), t.current.tables()})
	t.current, t.began, t.samples = tally{}, time.Now(), 0
	t.level.Store(0)
}

// during returns the slots that reach into the time from began ago to ended ago, the oldest first. There is at least
// one.
func (t *Tracker) during(began, ended time.Duration) []slot {
	const margin = slotSpan / 5 // by which a slot can end late
	t.mu.Lock()
	defer t.mu.Unlock()
	slots := append(slices.Clone(t.slots), slot{t.began, time.Now(), t.current.tables()})
	for len(slots) > 1 && time.Since(slots[0].ended) >= began-margin {
		slots = slots[1:]
	}
	for len(slots) > 1 && ended > 0 && time.Since(slots[len(slots)-1].began) <= ended {
		slots = slots[:len(slots)-1]
	}
	return slots
}

func sumSlots(slots []slot, dimension int, factor float64) Table {
	tables := make([]Table, len(slots))
	for i, s := range slots {
		tables[i] = s.tables[dimension]
	}
	return sum(factor, tables...)
}

// Report returns the rates from began ago to ended ago. It can cover five seconds more, or less after a start.
func (t *Tracker) Report(began, ended time.Duration) Report {
	slots := t.during(began, ended)
	seconds := max(slots[len(slots)-1].ended.Sub(slots[0].began).Seconds(), 1)
	var tables [dimensions]Table
	for _, dimension := range []int{byUser, byHost, byPrefix} {
		tables[dimension] = sumSlots(slots, dimension, 1/seconds).Trim(RowsMax)
	}
	r := reportOf(tables)
	r.Seconds = seconds
	return r
}

// Client is the total load of one host and name.
type Client struct {
	Host, User string
	Load
}

// Clients returns up to limit clients of the last minute, the heaviest first.
func (t *Tracker) Clients(limit int) (clients []Client) {
	if limit == 0 {
		return nil
	}
	for _, row := range sumSlots(t.during(time.Minute, 0), byClient, 1).Trim(limit).Rows {
		host, user, _ := strings.Cut(row.Name, clientSeparator)
		clients = append(clients, Client{host, user, row.Load})
	}
	return clients
}
