package response

import (
	"math"
	"time"

	"google.golang.org/grpc/mem"

	"sluice/server/conn/clientconn"
)

// Grant is a response's handle on its share of the budget. It is also the pool of the response's chunks, so freeing
// a chunk refunds its bytes. grpc-go does not free data queued on a stream that was just cancelled. Those chunks and
// their Grant become garbage, and a cleanup then releases the share. Nothing else may therefore retain a Grant.
type Grant struct{ *share }

// share is the part of the budget held by one response. The handler, the transport's writer and the connection's
// Close may use it concurrently.
type share struct {
	budget   *Budget
	pool     mem.BufferPool
	caller   clientconn.Caller
	streamed bool

	// Guarded by budget.mu.
	remaining    int64
	slow, passed bool        // it also counts in these totals of the budget
	progress     time.Time   // when the last chunk was freed
	slowTimer    *time.Timer // nil until the response is complete and only remains to be sent
	exempt       bool        // it counts in no total of the budget any more
	released     func()      // may be nil
}

// Get returns a chunk.
func (s *share) Get(n int) *[]byte { return s.pool.Get(n) }

// Put recycles a chunk that was sent or dropped, and refunds its bytes.
func (s *share) Put(b *[]byte) {
	n := int64(len(*b))
	s.pool.Put(b)
	s.refund(n)
}

// add changes the size of the share. The caller holds budget.mu.
func (s *share) add(n int64) {
	b := s.budget
	s.remaining += n
	if s.exempt {
		return
	}
	b.used += n
	if s.slow {
		b.slow += n
	}
	if s.passed {
		b.passed += n
	}
}

// seal shrinks the share to the actual size of the response.
func (s *share) seal(size int) {
	b := s.budget
	b.mu.Lock()
	s.progress, s.slowTimer = b.now(), time.AfterFunc(slowAfter, s.markSlow)
	excess := s.remaining - int64(size)
	b.mu.Unlock()
	s.refund(excess)
}

// markSlow takes the share out of the budget. It still counts towards the ceiling.
func (s *share) markSlow() {
	b := s.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if !s.exempt {
		s.slow = true
		b.slow += s.remaining
		b.admit()
	}
}

// Exempt returns the remaining bytes to the budget, although they are still to be sent.
func (s *share) Exempt() {
	b := s.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	remaining := s.remaining
	s.add(-remaining)
	s.remaining, s.exempt = remaining, true
	delete(b.shares, s)
	b.admit()
}

// OnRelease calls f once no bytes remain, which may be at once. f must not retain the Grant.
func (s *share) OnRelease(f func()) {
	s.budget.mu.Lock()
	s.released = f
	ended := s.remaining == 0
	s.budget.mu.Unlock()
	if ended {
		f()
	}
}

// Charge adds n bytes without waiting, for a response that grew between admission and taking its view. Waiting while
// holding a share could deadlock.
func (s *share) Charge(n int64) {
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	if s.remaining > 0 { // otherwise its connection has closed
		s.add(n)
	}
}

// Release refunds all remaining bytes.
func (s *share) Release() { s.refund(math.MaxInt64) }

// abandon is Release for a grant that the garbage collector has found. It leaves the timer to run out, because a
// cleanup's goroutine may not stop a timer in virtual time.
func (s *share) abandon() {
	s.budget.mu.Lock()
	s.slowTimer = nil
	s.budget.mu.Unlock()
	s.Release()
}

// refund returns n bytes to the budget, or all remaining bytes if there are fewer.
func (s *share) refund(n int64) {
	b := s.budget
	b.mu.Lock()
	n = min(n, s.remaining)
	if n <= 0 {
		b.mu.Unlock()
		return
	}
	s.add(-n)
	s.progress = b.now()
	ended, released := s.remaining == 0, s.released
	if ended {
		delete(b.shares, s)
		if s.slowTimer != nil {
			s.slowTimer.Stop()
		}
	}
	b.admit()
	b.mu.Unlock()
	if ended && s.caller.Conn != nil {
		s.caller.Conn.Detach(s)
	}
	if ended && released != nil {
		released()
	}
}

// unpooled is the mem.BufferPool of bytes that are covered by a grant but belong to no pool.
type unpooled struct{ *Grant }

// Put refunds the bytes of b.
func (l unpooled) Put(b *[]byte) { l.refund(int64(len(*b))) }
