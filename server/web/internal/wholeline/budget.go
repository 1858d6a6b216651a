package wholeline

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"go.uber.org/zap"
)

const (
	// sharedDivisor gives the part of the budget within which any number of lines may grow at once. Beyond it, lines
	// take turns, because several partial lines could fill the budget and wait for each other.
	sharedDivisor = 4
	// slowWrite is how long other lines wait for the memory of one that is being written. A client that has stopped
	// reading must not block the others for good.
	slowWrite = 5 * time.Second
	// freeBytes is the length up to which a line bypasses the budget, so that ordinary responses never wait.
	freeBytes = 256 << 10
	// wholeBytes is the estimated size up to which a line is never split, even if clients that have stopped reading
	// hold the whole budget. It is 2 MiB of events, with the headers of their fragments.
	wholeBytes = 2<<20 + 32<<10
)

// errNoRoom says that a line does not fit the budget, and that waiting would not help.
var errNoRoom = errors.New("no room for the line")

// Budget bounds the bytes of the lines that are being collected or written. It is safe for concurrent use.
type Budget struct {
	freeBytes, wholeBytes int64 // tests lower them

	bytesMax int64
	log      *zap.Logger
	turn     chan struct{} // full while a line may grow beyond the shared part
	released chan struct{} // wakes the line that has the turn

	mu      sync.Mutex // guards the fields below
	used    int64
	writing map[*claim]time.Time // when each write began
}

// NewBudget returns a budget of bytesMax bytes; 0 is no limit.
func NewBudget(bytesMax int64, log *zap.Logger) *Budget {
	if bytesMax == 0 {
		bytesMax = math.MaxInt64
	}
	return &Budget{
		bytesMax: bytesMax, log: log, turn: make(chan struct{}, 1), released: make(chan struct{}, 1),
		writing: map[*claim]time.Time{}, freeBytes: freeBytes, wholeBytes: wholeBytes,
	}
}

// claim is the memory of one line.
type claim struct {
	budget  *Budget
	bytes   int64
	hasTurn bool
}

// grow adds n bytes to the claim, once they fit. It returns errNoRoom or the context's error otherwise.
func (c *claim) grow(ctx context.Context, n int64) error {
	b := c.budget
	if !c.hasTurn {
		if c.tryAdd(n, b.bytesMax/sharedDivisor) {
			return nil
		}
		select {
		case b.turn <- struct{}{}:
			c.hasTurn = true
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for {
		wait := b.expectedRelease() // first, so that a write that ends now is seen by tryAdd
		if c.tryAdd(n, b.bytesMax) {
			return nil
		}
		if wait <= 0 || c.bytes+n > b.bytesMax {
			return errNoRoom
		}
		select {
		case <-b.released:
		case <-time.After(wait):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tryAdd adds n bytes to the claim, unless all claims together would then exceed limit.
func (c *claim) tryAdd(n, limit int64) bool {
	b := c.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used+n > limit {
		return false
	}
	b.used += n
	c.bytes += n
	return true
}

// set changes the claim to n bytes, whether or not they fit.
func (c *claim) set(n int64) { c.tryAdd(n-c.bytes, math.MaxInt64) }

// expectedRelease returns how long it is worth waiting for the current writes.
func (b *Budget) expectedRelease() (wait time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, began := range b.writing {
		wait = max(wait, slowWrite-time.Since(began))
	}
	return wait
}

// beginWrite says that the line grows no more.
func (c *claim) beginWrite() {
	if b := c.budget; c.bytes > 0 {
		b.mu.Lock()
		b.writing[c] = time.Now()
		b.mu.Unlock()
	}
	c.endTurn()
}

func (c *claim) endTurn() {
	if c.hasTurn {
		c.hasTurn = false
		<-c.budget.turn
	}
}

// release empties the claim, which can then be used for the next line.
func (c *claim) release() {
	defer c.endTurn()
	if c.bytes == 0 {
		return
	}
	b := c.budget
	b.mu.Lock()
	b.used -= c.bytes
	c.bytes = 0
	delete(b.writing, c)
	b.mu.Unlock()
	select {
	case b.released <- struct{}{}:
	default:
	}
}
