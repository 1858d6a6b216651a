package mailbox

import "time"

// These implement the methods of Mailbox with the same names.

func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	q.closed = true
	for _, w := range q.waiters {
		w.closed = true
		w.gate.add(-1, q.now())
		close(w.granted)
	}
	q.waiters = nil
	q.signal()
}

func (q *queue) setCapacity(n int) {
	q.mu.Lock()
	q.capacity = max(n, 1)
	q.grant()
	q.mu.Unlock()
}

func (q *queue) setBytesMax(n int64) {
	q.mu.Lock()
	q.bytesMax = n
	q.grant()
	q.mu.Unlock()
}

func (q *queue) setBatchMax(n int) {
	q.mu.Lock()
	q.batchMax = n
	q.mu.Unlock()
}

func (q *queue) limits() (messages int, bytesMax int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.capacity, q.bytesMax
}

func (q *queue) backlog() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.n + q.granted + len(q.waiters)
}

func (q *queue) stats() Stats {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.meter
	s.Name, s.Capacity, s.BytesMax, s.Depth, s.Bytes = q.name, q.capacity, q.bytesMax, q.n, q.bytes
	now := q.now()
	s.AtCapacity, s.AtBytesMax, s.AtBatchMax = q.atCapacity.read(now), q.atBytesMax.read(now), q.atBatchMax.read(now)
	for i := range q.n - q.left {
		if at := q.ring[q.position(i)].at; at != unawaited {
			s.Oldest = time.Duration(now - at)
			break
		}
	}
	if q.taken != 0 {
		s.InHand = time.Duration(now - q.taken)
	}
	return s
}

func (q *queue) observeGates(capacity, bytesMax, batchMax func(closed bool)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.atCapacity.observer, q.atBytesMax.observer, q.atBatchMax.observer = &capacity, &bytesMax, &batchMax
}
