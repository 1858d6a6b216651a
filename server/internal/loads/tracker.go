package loads

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice/internal/periodic"
)

const (
	// The last minute is kept as slotsMax slots of slotSpan each.
	slotSpan = 5 * time.Second
	slotsMax = 12
	// A slot begins by counting every call. After each samplesPerLevel calls, it counts half as many.
	samplesPerLevel = 10_000
	// sampleWork is the working time that makes a call as likely to be sampled as one more request would.
	sampleWork = 50 * time.Microsecond
)

// Tracker counts the calls of the last minute. It is safe for concurrent use.
type Tracker struct {
	level atomic.Uint32 // one in 2^level small calls is counted; written under mu, read by every call

	mu      sync.Mutex // guards the fields below: sampled calls and Run write, reports read
	current tally
	began   time.Time // of current
	samples int       // in current
	slots   []slot    // the oldest first; a slot never changes

	Leases Leases
}

type slot struct {
	began  time.Time
	tables [dimensions]Table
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

// Add counts a load. times is the result of Sample, and must be positive.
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
	tick := periodic.NewTicker(slotSpan)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			t.rotate()
			t.Leases.prune(liveLease)
		case <-ctx.Done():
			return
		}
	}
}

// rotate completes the current slot.
func (t *Tracker) rotate() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.slots = append(t.slots[max(len(t.slots)+1-slotsMax, 0):], slot{t.began, t.current.tables()})
	t.current, t.began, t.samples = tally{}, time.Now(), 0
	t.level.Store(0)
}

// recent returns the current slot and those that reach into a window, the oldest first.
func (t *Tracker) recent(window time.Duration) []slot {
	t.mu.Lock()
	defer t.mu.Unlock()
	slots := append(slices.Clone(t.slots), slot{t.began, t.current.tables()})
	for len(slots) > 1 && time.Since(slots[1].began) >= window {
		slots = slots[1:]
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

// Report returns the rates of a window of up to a minute. It can cover five seconds more, or less after a start.
func (t *Tracker) Report(window time.Duration) Report {
	slots := t.recent(window)
	seconds := max(time.Since(slots[0].began).Seconds(), 1)
	var tables [dimensions]Table
	for _, dimension := range []int{byUser, byHost, byPrefix} {
		tables[dimension] = sumSlots(slots, dimension, 1/seconds).Trim(RowsMax)
	}
	r := reportOf(tables)
	r.Seconds = seconds
	return r
}

// Client is the total load of one host and user.
type Client struct {
	Host, User string
	Load
}

// Clients returns up to limit clients of the last minute, the heaviest first. Without withUsers, the users of a host
// are merged.
func (t *Tracker) Clients(limit int, withUsers bool) (clients []Client) {
	if limit == 0 {
		return nil
	}
	dimension := byHost
	if withUsers {
		dimension = byClient
	}
	for _, row := range sumSlots(t.recent(time.Minute), dimension, 1).Trim(limit).Rows {
		host, user, _ := strings.Cut(row.Name, clientSeparator)
		clients = append(clients, Client{host, user, row.Load})
	}
	return clients
}
