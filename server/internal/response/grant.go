package response

import (
	"sync/atomic"

	"google.golang.org/grpc/mem"

	"sluice/server/internal/clientconn"
)

// Grant is a response's handle on its share of the budget. It is also the pool of the response's chunks, so freeing
// a chunk refunds its bytes. grpc-go does not free data queued on a stream that was just cancelled. Those chunks and
// their Grant become garbage, and a cleanup then releases the share. Nothing else may therefore retain a Grant.
type Grant struct{ *share }

// share is the part of the budget held by one response. The handler, the transport's writer and the connection's
// Close may use it concurrently.
type share struct {
	budget    *Budget
	pool      mem.BufferPool
	caller    clientconn.Caller
	remaining atomic.Int64
	progress  atomic.Int64 // unix nanoseconds of the last chunk that was freed
	sealed    atomic.Bool  // the response is complete and only remains to be sent
}

// Get returns a chunk.
func (s *share) Get(n int) *[]byte { return s.pool.Get(n) }

// Put recycles a chunk that was sent or dropped, and refunds its bytes.
func (s *share) Put(b *[]byte) {
	n := int64(len(*b))
	s.pool.Put(b)
	s.refund(n)
}

// seal shrinks the share to the actual size of the response.
func (s *share) seal(size int) {
	s.progress.Store(s.budget.now().UnixNano())
	s.sealed.Store(true)
	s.refund(s.remaining.Load() - int64(size))
}

// Charge adds n bytes without waiting, for a response that grew between admission and taking its view. Waiting while
// holding a share could deadlock.
func (s *share) Charge(n int64) {
	s.remaining.Add(n)
	s.budget.mu.Lock()
	s.budget.free -= n
	s.budget.mu.Unlock()
}

// Release refunds all remaining bytes.
func (s *share) Release() { s.refund(s.remaining.Load()) }

// refund returns n bytes to the budget, or all remaining bytes if there are fewer.
func (s *share) refund(n int64) {
	for {
		remaining := s.remaining.Load()
		n = min(n, remaining)
		if n < 0 || remaining == 0 {
			return
		}
		if !s.remaining.CompareAndSwap(remaining, remaining-n) {
			continue
		}
		s.progress.Store(s.budget.now().UnixNano())
		if n == remaining {
			s.end()
		}
		s.budget.release(n)
		return
	}
}

func (s *share) end() {
	s.budget.mu.Lock()
	delete(s.budget.shares, s)
	s.budget.mu.Unlock()
	if s.caller.Conn != nil {
		s.caller.Conn.Detach(s)
	}
}

// unpooled is the mem.BufferPool of bytes that are covered by a grant but belong to no pool.
type unpooled struct{ *Grant }

// Put refunds the bytes of b.
func (l unpooled) Put(b *[]byte) { l.refund(int64(len(*b))) }
