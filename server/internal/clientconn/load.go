package clientconn

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice/internal/periodic"
)

const (
	// The last minute is kept as loadSlots slots of loadSlot each.
	loadSlot  = 5 * time.Second
	loadSlots = 12
	// loadKeysMax bounds the clients listed in a slot. Lighter clients are merged into "others".
	loadKeysMax = 128
	// closedKeysMax bounds the clients listed for connections that closed during a slot.
	closedKeysMax = 4 * loadKeysMax
	// messageWeight is the number of bytes that count as one request when ranking clients.
	messageWeight = 4 << 10
)

// ClientLoad is the traffic of one host and user in the last minute.
type ClientLoad struct {
	Host string // "gateway" for JSON requests, "others" for clients beyond the tracking limit
	User string // last authenticated user of the connection; empty while authentication is off
	Load
}

// Load counts requests, including stream messages, and message bytes before compression and framing.
type Load struct {
	Requests uint64
	Received uint64 // bytes from the client
	Sent     uint64 // bytes to the client
}

func (l *Load) add(o Load) {
	l.Requests += o.Requests
	l.Received += o.Received
	l.Sent += o.Sent
}

func (l *Load) minus(o Load) Load {
	return Load{l.Requests - o.Requests, l.Received - o.Received, l.Sent - o.Sent}
}

func (l *Load) weight() uint64 { return l.Requests + (l.Received+l.Sent)/messageWeight }

// Meter counts the traffic of one connection. Handlers write it and the Tracker reads it.
type Meter struct {
	requests, received, sent atomic.Uint64
	user                     atomic.Pointer[string]
}

func (m *Meter) read() Load { return Load{m.requests.Load(), m.received.Load(), m.sent.Load()} }

// Count adds requests and message bytes. requests is 0 for a message that the server pushes on a stream.
func (m *Meter) Count(requests uint64, received, sent int) {
	m.requests.Add(requests)
	if received > 0 {
		m.received.Add(uint64(received))
	}
	if sent > 0 {
		m.sent.Add(uint64(sent))
	}
}

// SetUser records the authenticated user. It allocates only when the user changes.
func (m *Meter) SetUser(user string) {
	if last := m.user.Load(); last == nil || *last != user {
		user := strings.Clone(user) // a new variable, so that the argument does not escape on every call
		m.user.Store(&user)
	}
}

type loadKey struct{ host, user string }

// Tracker ranks clients by their traffic in the last minute. A request costs three atomic additions on its
// connection. Totals per client are computed once per slot.
type Tracker struct {
	lastID  atomic.Uint64 // see Conn.ID
	relayed sync.Map      // the contexts of the calls in Relay, by their names

	mu     sync.Mutex       // guards the fields below; taken on accept, close, rotate and Top
	open   map[*Conn]Load   // counters at the last rotation
	closed map[loadKey]Load // traffic of connections closed since then
	slots  [loadSlots]map[loadKey]Load
	next   int
}

// NewTracker returns an empty Tracker.
func NewTracker() *Tracker {
	return &Tracker{open: make(map[*Conn]Load), closed: make(map[loadKey]Load)}
}

// register starts tracking a connection.
func (t *Tracker) register(c *Conn) {
	t.mu.Lock()
	t.open[c] = Load{}
	t.mu.Unlock()
}

// unregister stops tracking a connection. It is idempotent.
func (t *Tracker) unregister(c *Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before, ok := t.open[c]
	if !ok {
		return
	}
	delete(t.open, c)
	now := c.Meter.read()
	if since := now.minus(before); since != (Load{}) {
		addLoad(t.closed, c.loadKey(), since, closedKeysMax)
	}
}

// addLoad adds to a client's load, or to "others" if the map is full.
func addLoad(to map[loadKey]Load, key loadKey, more Load, limit int) {
	if _, known := to[key]; !known && len(to) >= limit {
		key = loadKey{host: "others"}
	}
	sum := to[key]
	sum.add(more)
	to[key] = sum
}

// rotate completes the current slot.
func (t *Tracker) rotate() {
	t.mu.Lock()
	defer t.mu.Unlock()
	sums := t.closed
	for c, before := range t.open {
		now := c.Meter.read()
		if since := now.minus(before); since != (Load{}) {
			key := c.loadKey()
			sum := sums[key]
			sum.add(since)
			sums[key] = sum
			t.open[c] = now
		}
	}
	t.closed = make(map[loadKey]Load)
	t.slots[t.next] = heaviest(sums, loadKeysMax)
	t.next = (t.next + 1) % loadSlots
}

// heaviest keeps the limit heaviest clients and merges the rest.
func heaviest(sums map[loadKey]Load, limit int) map[loadKey]Load {
	if len(sums) <= limit {
		return sums
	}
	pending := make(map[loadKey]Load, limit+1)
	for _, key := range byWeight(sums) {
		addLoad(pending, key, sums[key], limit)
	}
	return pending
}

// byWeight returns the keys of sums, heaviest first.
func byWeight(sums map[loadKey]Load) []loadKey {
	return slices.SortedFunc(maps.Keys(sums), func(a, b loadKey) int {
		x, y := sums[a], sums[b]
		return cmp.Or(cmp.Compare(y.weight(), x.weight()), cmp.Compare(a.host, b.host), cmp.Compare(a.user, b.user))
	})
}

// Run rotates the slots until ctx is done.
func (t *Tracker) Run(ctx context.Context) {
	tick := periodic.NewTicker(loadSlot)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			t.rotate()
		case <-ctx.Done():
			return
		}
	}
}

// Top returns up to limit clients of the last minute and the current slot, heaviest first. Without withUsers, the
// users of a host are merged.
func (t *Tracker) Top(limit int, withUsers bool) []ClientLoad {
	sums := make(map[loadKey]Load)
	add := func(key loadKey, more Load) {
		if !withUsers {
			key.user = ""
		}
		sum := sums[key]
		sum.add(more)
		sums[key] = sum
	}
	t.mu.Lock()
	for key, load := range t.closed {
		add(key, load)
	}
	for _, slot := range t.slots {
		for key, load := range slot {
			add(key, load)
		}
	}
	for c, before := range t.open {
		now := c.Meter.read()
		if since := now.minus(before); since != (Load{}) {
			add(c.loadKey(), since)
		}
	}
	t.mu.Unlock()
	keys := byWeight(sums)
	keys = keys[:min(len(keys), limit)]
	out := make([]ClientLoad, 0, len(keys))
	for _, key := range keys {
		out = append(out, ClientLoad{Host: key.host, User: key.user, Load: sums[key]})
	}
	return out
}

func (c *Conn) loadKey() loadKey {
	key := loadKey{host: hostOf(c.RemoteAddr())}
	if user := c.Meter.user.Load(); user != nil {
		key.user = *user
	}
	return key
}

func hostOf(addr net.Addr) string {
	switch a := addr.(type) {
	case *net.TCPAddr:
		return a.IP.String()
	case *net.UnixAddr:
		return "unix"
	case MemoryAddr:
		return "gateway"
	}
	return addr.String()
}
