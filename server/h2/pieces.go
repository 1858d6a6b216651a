package h2

import "google.golang.org/grpc/mem"

// SendPieces sends a message of size bytes without holding all of it: first, and then whatever rest writes. Together
// they must have that size, and must not be modified afterwards. Each write waits until its piece has left the queue.
// An error ends the call, and the client sees a truncated message. The message is never compressed: gRPC marks
// that for each one.
func (ss *serverStream) SendPieces(size int, first []byte, rest func(write func([]byte) error) error) error {
	s := (*stream)(ss)
	prefix := messagePrefix(size, 0)
	err := s.sendPiece(append(prefix[:], first...))
	if err == nil {
		err = rest(s.sendPiece)
	}
	if err != nil {
		s.failed(err)
	}
	return err
}

func (s *stream) sendPiece(p []byte) error {
	c := s.c
	c.mu.Lock()
	if s.closed || s.final != nil || s.Err() != nil {
		c.mu.Unlock()
		return s.ended()
	}
	if !s.headerSent && !c.sendHeader(s) {
		c.writeSoon()
		return errListTooLarge()
	}
	s.queue = append(s.queue, mem.SliceBuffer(p))
	s.queued += len(p)
	c.enqueue(s)
	s.writeNow()
	(*serverStream)(s).AwaitSent()
	return nil
}
