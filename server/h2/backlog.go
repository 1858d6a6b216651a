package h2

import (
	"encoding/binary"

	"google.golang.org/grpc/mem"
)

// Flow control counts bytes on the wire, but a pooled buffer is much larger than a small message. Messages that queue
// behind another one are therefore packed into shared buffers, so that a backlog retains about its size on the wire.

// packedBytesMax is the size of the largest message that is packed, and of a full shared buffer.
const packedBytesMax = 16 << 10

// queuePacked queues the message that has just been completed if it is small and others are waiting. It reports
// whether it did. The connection's reader calls it.
func (s *stream) queuePacked() bool {
	if s.want > packedBytesMax {
		return false
	}
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	if len(s.msgs) == 0 {
		return false
	}
	if last := s.msgs[len(s.msgs)-1].packed; last == nil || len(last) >= packedBytesMax {
		s.msgs = append(s.msgs, message{})
	}
	last := &s.msgs[len(s.msgs)-1]
	last.packed = append(last.packed, s.prefix[:]...)
	if s.body != nil {
		last.packed = append(last.packed, *s.body...)
	}
	s.freeBody()
	s.prefixed = 0
	s.waiting++
	return true
}

// pop removes the first message from a queue that is not empty. c.mu is held.
func (s *stream) pop() message {
	s.waiting--
	first := &s.msgs[0]
	m := *first
	if b := first.packed; b != nil {
		end := prefixBytes + int(binary.BigEndian.Uint32(b[1:]))
		m = message{compressed: b[0]}
		if end > prefixBytes {
			m.buf = mem.SliceBuffer(b[prefixBytes:end:end])
		}
		first.packed = b[end:]
		if len(first.packed) > 0 {
			return m
		}
	}
	*first = message{}
	s.msgs = s.msgs[1:]
	if len(s.msgs) == 0 {
		s.msgs = nil
	}
	return m
}
