package h2

import (
	"net"
	"runtime"
	"sync"
	"time"
)

// RequestLimit configures a RequestBudget. All fields are required, and the functions must not block.
type RequestLimit struct {
	// BytesMax returns the current limit on the sum of the requests' lengths, or 0 for none. A single request may
	// exceed it.
	BytesMax func() int64
	// Refuse returns the error for a request that does not fit beside the used bytes.
	Refuse func(used, limit int64) error
	// Stall is how long a connection with incomplete requests may send less than 16 KiB once the budget is full. It is
	// then closed, so that a dead client cannot keep the memory from other clients.
	Stall time.Duration
	// Stalled is called with the client's address before such a connection is closed.
	Stalled func(net.Addr)
}

// RequestBudget bounds the memory of unary requests above 16 KiB, on all connections of the servers that share it. A
// request counts from the arrival of its length until its buffer is freed; a compressed one counts again once it is
// decompressed. The incomplete requests of one connection get three quarters, so that a slow client leaves room.
//
// A client interleaves the frames of its calls, so a burst of large requests is incomplete all at once. Flow control
// cannot bound that: every call has its own window, and withholding the rest could leave all of them incomplete.
type RequestBudget struct {
	limit RequestLimit
	// decompressing has one slot per CPU, because a message is not counted while it is decompressed.
	decompressing chan struct{}

	mu         sync.Mutex // guards below; taken by readers, handlers and the timer, also under a connection's mu
	used       int64
	uploads    map[*conn]*upload
	checksLeft int // runs of checkUploads that are still due
}

// upload is the incomplete requests of one connection.
type upload struct {
	bytes    int64 // their announced lengths
	received int64 // the connection's dataBytes when it last made progress
	strikes  int   // checks since then
}

const (
	// stallChecks is the number of checks within RequestLimit.Stall. Counting checks instead of elapsed time keeps a
	// pause of this process from looking like a stall of its clients.
	stallChecks = 5
	// progressBytes is the data that a connection must send to count as making progress.
	progressBytes = 16 << 10
)

// NewRequestBudget returns an unused budget.
func NewRequestBudget(limit RequestLimit) *RequestBudget {
	return &RequestBudget{
		limit: limit, decompressing: make(chan struct{}, runtime.GOMAXPROCS(0)), uploads: map[*conn]*upload{},
	}
}

// reserve returns a buffer of budgetPool for a request of n bytes, or the refusal. If the request is incomplete, from
// is its connection, and the caller must call endUpload later.
func (b *RequestBudget) reserve(n int, from *conn) (*[]byte, error) {
	limit := b.limit.BytesMax()
	if used, ok := b.count(int64(n), limit, from); !ok {
		return nil, b.limit.Refuse(used, limit)
	}
	return (*budgetPool)(b).Get(n), nil
}

// count adds a request if it fits, and returns the bytes that were used before.
func (b *RequestBudget) count(n, limit int64, from *conn) (used int64, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	used, own := b.used, b.uploads[from]
	switch {
	case limit == 0 || used == 0:
	case used+n > limit:
		b.startChecks()
		return used, false
	case own != nil && own.bytes+n > limit-limit/4:
		return used, false
	}
	b.used += n
	if own != nil {
		own.bytes += n
	} else if from != nil {
		b.uploads[from] = &upload{bytes: n, received: from.dataBytes.Load()}
	}
	return used, true
}

// endUpload notes that a request of n bytes is complete or abandoned.
func (b *RequestBudget) endUpload(n int, from *conn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	own := b.uploads[from]
	if own.bytes -= int64(n); own.bytes == 0 {
		delete(b.uploads, from)
	}
}

// startChecks watches the uploads for long enough to find those that stall from now on. b.mu is held.
func (b *RequestBudget) startChecks() {
	if b.checksLeft == 0 {
		time.AfterFunc(b.limit.Stall/stallChecks, b.checkUploads)
	}
	b.checksLeft = 1 + stallChecks // the first may still see progress
}

// checkUploads closes the connections whose uploads have stalled.
func (b *RequestBudget) checkUploads() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for c, u := range b.uploads {
		if received := c.dataBytes.Load(); received-u.received >= progressBytes {
			u.received, u.strikes = received, 0
		} else if u.strikes++; u.strikes == stallChecks {
			go func() { // closing TLS writes, and may wait
				b.limit.Stalled(c.peer.Addr)
				c.abort()
			}()
		}
	}
	if b.checksLeft--; b.checksLeft > 0 {
		time.AfterFunc(b.limit.Stall/stallChecks, b.checkUploads)
	}
}

// budgetPool is the mem.BufferPool of counted requests. Its buffers have the exact size, whereas those of
// Config.Buffers can be four times as large. Freeing one releases its reservation.
type budgetPool RequestBudget

func (*budgetPool) Get(n int) *[]byte {
	buf := make([]byte, n)
	return &buf
}

func (p *budgetPool) Put(buf *[]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used -= int64(cap(*buf))
}
