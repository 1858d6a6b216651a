package h2

import (
	"container/list"
	"context"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"sluice/internal/gates"
	"sluice/mailbox"
)

// RequestLimit configures a RequestBudget. Only Writes and Unserved are optional. The functions must not block.
type RequestLimit struct {
	// BytesMax returns the current limit on the memory of requests, or 0 for none. A single request may exceed it.
	BytesMax func() int64
	// Refuse returns the error for a request that does not fit beside the used bytes.
	Refuse func(used, limit int64) error
	// Stall is how long a connection with incomplete requests may send less than 16 KiB while other connections need
	// the memory. It is then closed, so that a dead client cannot keep it.
	Stall time.Duration
	// Stalled is called with the client's address before such a connection is closed.
	Stalled func(net.Addr)
	// Writes limits the handlers of writes. With nil, every handler starts as soon as its request is complete.
	Writes *WriteLimit
	// Unserved is called for a request that has waited and ends without reaching its handler. err is a gRPC status.
	// It must not keep ctx.
	Unserved func(ctx context.Context, method string, bytes int, err error)
}

// WriteLimit bounds the memory of the writes whose handlers run. Each counts with four times its length, plus
// 24 KiB. Further writes wait without a goroutine until their deadline, and their connections take turns.
// One connection gets at most three quarters of the limit.
type WriteLimit struct {
	// IsWrite classifies a request. The request is nil if it is compressed.
	IsWrite func(method string, request []byte) bool
	// BytesMax applies separately to requests of up to 16 KiB and to larger ones, so neither waits for the other.
	BytesMax int64
	// Queued derives the handler's context for a write that has waited.
	Queued func(context.Context) context.Context
}

// RequestBudget bounds the memory of unary requests, on all connections of the servers that share it. It counts
// requests above 16 KiB until their buffers are freed, and smaller ones while they wait for a WriteLimit. A compressed
// request counts again once it is decompressed.
//
// A client may send recvWindow bytes of each request unasked. That part is counted when the length arrives, and the
// request is refused if it does not fit. The last quarter of the budget is for connections that hold little of it.
//
// Flow control holds back the rest of a request until all of it is reserved. An admitted request can therefore always
// complete, and partly received ones cannot deadlock. Only stream windows are withheld, so the connection's other calls
// continue. Once a quarter of the budget is used, each connection is admitted one request at a time, so that slow
// clients reserve little.
type RequestBudget struct {
	limit RequestLimit
	gates map[string]*mailbox.Gate
	// decompressing has one slot per CPU, because a message is not counted while it is decompressed.
	decompressing chan struct{}

	mu           sync.Mutex // guards below, claims and accounts; also taken under a connection's mu
	used         int64
	reserved     int64     // the part of used that flow control held back
	extended     int       // claims whose rest is reserved
	withheld     fairQueue // claims that wait for that
	small, large lane
	uploads      map[*conn]*upload
	checksLeft   int // runs of checkUploads that are still due
	refusedLeft  int // those of them that follow a refusal
}

// account is one connection's use of the budget. Only running covers requests whose handlers have started.
type account struct {
	bytes    int64    // that the client may send unasked
	extended int      // requests whose rest is reserved
	running  [2]int64 // the cost of its slots in each lane
}

// upload tracks a connection with incomplete requests that it is free to complete.
type upload struct {
	requests int
	received int64 // the connection's dataBytes when it last made progress
	strikes  int   // checks since then
}

// claim is one request's part of the budget. It is also the mem.BufferPool of the request's buffer, which has the
// exact size, whereas those of Config.Buffers can be four times as large. Freeing the buffer releases the claim.
type claim struct {
	budget *RequestBudget
	conn   *conn // nil for a decompressed request
	id     uint32

	withheld atomic.Bool // the stream's window must stay closed

	bytes    int64 // counted
	reserved int64 // the part of bytes that flow control held back
	unasked  int64 // the part of bytes that is in the connection's account
	need     int64 // what it waits for: the rest of the request, or its cost in a lane
	extended bool
	pending  bool // counted in the connection's account
	sending  bool // counted in the connection's upload
	queue    *fairQueue
	place    *list.Element
	wait     *gateWait // in queue; nil if it is admitted at once
}

const (
	// stallChecks is the number of checks within RequestLimit.Stall. Counting checks instead of elapsed time keeps a
	// pause of this process from looking like a stall of its clients.
	stallChecks = 5
	// progressBytes is the data that a connection must send to count as making progress.
	progressBytes = 16 << 10
	// A connection whose account has more than one heavyDivisor-th of the budget cannot use its last quarter.
	heavyDivisor = 16
	// Reserved bytes of up to one reservedDivisor-th of the budget cause no refusal, so it can be exceeded by as much.
	reservedDivisor = 2
)

// NewRequestBudget returns an unused budget.
func NewRequestBudget(limit RequestLimit) *RequestBudget {
	b := &RequestBudget{
		limit: limit, decompressing: make(chan struct{}, runtime.GOMAXPROCS(0)), uploads: map[*conn]*upload{},
		gates: map[string]*mailbox.Gate{gates.Uploads: {}, gates.RunningWrites: {}, gates.Decompression: {}},
	}
	if w := limit.Writes; w != nil {
		b.small.max, b.large.max, b.large.class = w.BytesMax, w.BytesMax, 1
	}
	return b
}

// beginUpload counts a request of n bytes whose length has arrived, or refuses it. The caller must call endUpload.
func (b *RequestBudget) beginUpload(s *stream, n int) (*claim, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	first := min(n, recvWindow)
	cl, err := b.reserve(s.c, s.id, first)
	if err != nil {
		return nil, err
	}
	if n == first {
		b.expectData(cl)
		return cl, nil
	}
	cl.need = int64(n - first)
	cl.withheld.Store(true)
	b.withheld.push(cl)
	b.extend(cl)
	if cl.withheld.Load() {
		cl.wait = s.beginWait(gates.Uploads)
		b.startChecks()
	}
	return cl, nil
}

// reserve counts n bytes if they fit, or returns the refusal. from may be nil. b.mu is held.
func (b *RequestBudget) reserve(from *conn, id uint32, n int) (*claim, error) {
	limit, size := b.limit.BytesMax(), int64(n)
	room := limit
	if from != nil && from.account.bytes > 0 && from.account.bytes+size > limit/heavyDivisor {
		room -= limit / 4
	}
	// Reservations fill whatever is free, so in a burst they would otherwise cause the refusal of its later requests.
	used := b.used - min(b.reserved, limit/reservedDivisor)
	if limit > 0 && b.used > 0 && used+size > room {
		if used+size > limit {
			b.refusedLeft = 1 + stallChecks
			b.startChecks()
		}
		return nil, b.limit.Refuse(b.used, limit)
	}
	cl := &claim{budget: b, conn: from, id: id, pending: from != nil}
	b.charge(cl, size)
	if cl.pending {
		cl.unasked = size
		from.account.bytes += size
	}
	return cl, nil
}

func (b *RequestBudget) charge(cl *claim, n int64) {
	b.used += n
	cl.bytes += n
}

// extend reserves the rest of withheld requests while they fit, and opens their windows. The window of current, which
// may be nil, is left to the caller. b.mu is held.
func (b *RequestBudget) extend(current *claim) {
	for b.withheld.len > 0 {
		cl := b.nextToExtend()
		if cl == nil {
			return
		}
		b.withheld.take(cl)
		b.charge(cl, cl.need)
		cl.reserved = cl.need
		b.reserved += cl.need
		b.extended++
		cl.extended = true
		cl.conn.account.extended++
		b.expectData(cl)
		cl.withheld.Store(false)
		if cl != current {
			go cl.conn.openWindow(cl.id) // the caller may hold any connection's mu
		}
	}
}

func (b *RequestBudget) nextToExtend() *claim {
	limit := b.limit.BytesMax()
	for cl := range b.withheld.heads {
		switch after := b.used + cl.need; {
		case limit == 0 || b.extended == 0 || after <= limit/4:
			return cl
		case cl.conn.account.extended > 0:
		case after <= limit:
			return cl
		default:
			return nil // smaller requests must not starve it
		}
	}
	return nil
}

// expectData notes that only the client keeps a request from completing. b.mu is held.
func (b *RequestBudget) expectData(cl *claim) {
	u := b.uploads[cl.conn]
	if u == nil {
		u = &upload{received: cl.conn.dataBytes.Load()}
		b.uploads[cl.conn] = u
	}
	u.requests++
	cl.sending = true
}

// endUpload notes that a request is complete or abandoned.
func (b *RequestBudget) endUpload(cl *claim) {
	b.mu.Lock()
	defer b.mu.Unlock()
	cl.dequeue()
	if !cl.sending {
		return
	}
	cl.sending = false
	u := b.uploads[cl.conn]
	u.requests--
	if u.requests == 0 {
		delete(b.uploads, cl.conn)
	}
}

// settle removes a request from its connection's account. b.mu is held.
func (cl *claim) settle() {
	if !cl.pending {
		return
	}
	cl.pending = false
	cl.conn.account.bytes -= cl.unasked
	if cl.extended {
		cl.conn.account.extended--
	}
}

// release ends a claim. It may be repeated. b.mu is held.
func (b *RequestBudget) release(cl *claim) {
	cl.dequeue()
	cl.settle()
	b.used -= cl.bytes
	b.reserved -= cl.reserved
	if cl.extended {
		b.extended--
	}
	cl.bytes, cl.reserved, cl.extended = 0, 0, false
	b.extend(nil)
}

func (*claim) Get(n int) *[]byte {
	buf := make([]byte, n)
	return &buf
}

func (cl *claim) Put(*[]byte) {
	cl.budget.mu.Lock()
	defer cl.budget.mu.Unlock()
	cl.budget.release(cl)
}

// startChecks watches the uploads for long enough to find those that stall from now on. b.mu is held.
func (b *RequestBudget) startChecks() {
	if b.checksLeft == 0 {
		time.AfterFunc(b.limit.Stall/stallChecks, b.checkUploads)
	}
	b.checksLeft = 1 + stallChecks // the first may still see progress
}

// checkUploads closes the connections whose uploads have stalled while others need the memory.
func (b *RequestBudget) checkUploads() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.extend(nil) // the limit may have been raised
	for c, u := range b.uploads {
		received := c.dataBytes.Load()
		if received-u.received >= progressBytes || b.refusedLeft == 0 && !b.withheld.hasOtherThan(c) {
			u.received, u.strikes = received, 0
			continue
		}
		u.strikes++
		if u.strikes == stallChecks {
			go func() { // closing TLS writes, and may wait
				b.limit.Stalled(c.peer.Addr)
				c.report("stalled", "the client stopped sending a request that holds memory")
				c.abort()
			}()
		}
	}
	b.refusedLeft = max(b.refusedLeft-1, 0)
	if b.withheld.len == 0 {
		b.checksLeft--
	}
	if b.checksLeft > 0 {
		time.AfterFunc(b.limit.Stall/stallChecks, b.checkUploads)
	}
}
