package h2

import (
	"context"
	"errors"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// queueBytesMax is how much of a stream's data may wait for its client before SendMsg does.
const queueBytesMax = 64 << 10

// serverStream is a call as a stream's handler sees it.
type serverStream stream

var _ grpc.ServerStream = (*serverStream)(nil)

// serveStream runs the handler of a stream.
func (s *stream) serveStream() {
	ss := (*serverStream)(s)
	m := s.method
	var err error
	if intercept := s.c.srv.cfg.Stream; intercept != nil {
		err = intercept(m.service, ss, m.info, m.desc.Handler)
	} else {
		err = m.desc.Handler(m.service, ss)
	}
	s.handled(statusOf(err))
}

// handled ends a call, unless it is over, whose handler has returned.
func (s *stream) handled(st *status.Status) {
	c := s.c
	c.mu.Lock()
	c.returned(s)
	c.finish(s, st)
	c.mu.Unlock()
	s.finishContext(endCancelled) // even while the answer waits for its client
	c.mu.Lock()
	s.recv.Broadcast()
	s.space.Broadcast()
	s.writeNow()
}

// Context implements grpc.ServerStream.
func (ss *serverStream) Context() context.Context { return (*stream)(ss) }

// SetHeader implements grpc.ServerStream.
func (ss *serverStream) SetHeader(md metadata.MD) error { return (*stream)(ss).SetHeader(md) }

// SendHeader implements grpc.ServerStream.
func (ss *serverStream) SendHeader(md metadata.MD) error { return (*stream)(ss).SendHeader(md) }

// SetTrailer implements grpc.ServerStream. What cannot be sent is left out.
func (ss *serverStream) SetTrailer(md metadata.MD) { _ = (*stream)(ss).SetTrailer(md) }

// SendMsg waits until the client has taken all but queueBytesMax of what was sent before. Its error ends the
// call, whatever the handler returns.
func (ss *serverStream) SendMsg(v any) error {
	if err := ss.SendHeld(v); err != nil {
		return err
	}
	ss.Flush()
	return nil
}

// SendHeld is SendMsg, but what it sends may stay in the connection's output until Flush is called on any of its
// streams: so the messages of many streams leave in one write. It is flushed all the same when this has to wait,
// when too much is held, and when anything else is written.
func (ss *serverStream) SendHeld(v any) error {
	s := (*stream)(ss)
	err := s.hold(v)
	if err != nil {
		s.failed(err)
	}
	return err
}

// SendHeldEach is SendHeld of messages that are encoded already: one for each of parts, between first and last. Only
// last is kept, which must not be changed any more.
func (ss *serverStream) SendHeldEach(first []byte, parts [][]byte, last []byte) error {
	s := (*stream)(ss)
	err := s.holdEach(first, parts, last)
	if err != nil {
		s.failed(err)
	}
	return err
}

// Flush writes what the streams of the connection hold.
func (ss *serverStream) Flush() {
	ss.c.mu.Lock()
	(*stream)(ss).writeNow()
}

// AwaitSent waits until no message of the stream is queued for its client, or the call has ended.
func (ss *serverStream) AwaitSent() {
	s := (*stream)(ss)
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	for s.queued > 0 && !s.closed && s.Err() == nil {
		s.c.startWriter()
		s.space.Wait()
	}
}

func (s *stream) hold(v any) error {
	bufs, compressed, err := s.encode(v)
	if err != nil {
		return err
	}
	return s.holdBuffers(bufs, compressed)
}

// holdEach holds messages by copying them one after the other, and those that cannot be copied like any other.
func (s *stream) holdEach(first []byte, parts [][]byte, last []byte) error {
	for {
		n := s.holdCopies(first, parts, last)
		if parts = parts[n:]; len(parts) == 0 {
			return nil
		}
		whole := mem.BufferSlice{mem.SliceBuffer(slices.Concat(first, parts[0]))}
		if len(last) > 0 {
			whole = append(whole, mem.SliceBuffer(last))
		}
		bufs, compressed, err := s.pack(whole)
		if err != nil {
			return err
		}
		if err := s.holdBuffers(bufs, compressed); err != nil {
			return err
		}
		parts = parts[1:]
	}
}

// holdCopies copies messages into the output as far as that can be done at once, and returns how many it has.
func (s *stream) holdCopies(first []byte, parts [][]byte, last []byte) int {
	c := s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.closed || s.final != nil || !s.headerSent || s.sendEnc != "" || s.Err() != nil {
		return 0
	}
	for i, part := range parts {
		if !c.copies(s, len(first)+len(part)+len(last)+prefixBytes) {
			return i
		}
		c.beginCopy(s, len(first)+len(part)+len(last), 0)
		c.out = append(append(append(c.out, first...), part...), last...)
	}
	if len(c.out) > outBytesKept {
		c.startWriter()
	}
	return len(parts)
}

// holdBuffers holds a message, and frees bufs.
func (s *stream) holdBuffers(bufs mem.BufferSlice, compressed byte) error {
	c := s.c
	c.mu.Lock()
	for s.queued >= queueBytesMax && !s.closed && s.Err() == nil {
		c.startWriter()
		s.space.Wait()
	}
	if s.closed || s.final != nil || s.Err() != nil {
		c.mu.Unlock()
		bufs.Free()
		return s.ended()
	}
	if !s.headerSent && !c.sendHeader(s) {
		c.writeSoon()
		bufs.Free()
		return errListTooLarge()
	}
	c.sendMessage(s, bufs, bufs.Len(), compressed)
	if len(c.out) > outBytesKept {
		c.startWriter()
	}
	c.mu.Unlock()
	return nil
}

// failed ends the call for the client with the error that its handler gets.
func (s *stream) failed(err error) {
	c := s.c
	c.mu.Lock()
	c.finish(s, statusOf(err))
	s.writeNow()
}

// RecvMsg waits for the client's next message. It returns io.EOF when there are no more.
func (ss *serverStream) RecvMsg(v any) error {
	s := (*stream)(ss)
	err := s.recvMsg(v)
	if err == nil && !s.method.desc.ClientStreams {
		err = s.onlyMessage()
	}
	if err != nil && err != io.EOF && err != errInterrupted {
		s.failed(err)
	}
	return err
}

// Queued is how many of the client's messages wait for RecvMsg.
func (ss *serverStream) Queued() int {
	ss.c.mu.Lock()
	defer ss.c.mu.Unlock()
	return ss.waiting
}

var errInterrupted = status.Error(codes.Canceled, "the handler has stopped receiving messages")

// Interrupt ends RecvMsg, now or when it is called next, with an error of code Canceled. The call goes on. So a handler
// that waits for messages needs no second goroutine to wait for what else may end it.
func (ss *serverStream) Interrupt() {
	s := (*stream)(ss)
	s.c.mu.Lock()
	s.interrupted = true
	s.recv.Broadcast()
	s.c.mu.Unlock()
}

func (s *stream) recvMsg(v any) error {
	m, err := s.nextMessage()
	if err != nil {
		return err
	}
	if st := s.unpack(&m); st != nil {
		return st.Err()
	}
	if err := s.unmarshal(&m, v); err != nil {
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	return nil
}

// nextMessage takes a message from the queue.
func (s *stream) nextMessage() (message, error) {
	c := s.c
	c.mu.Lock()
	for len(s.msgs) == 0 && s.end == nil && s.Err() == nil && !s.interrupted {
		s.disengage()
		s.recv.Wait()
	}
	switch {
	case s.interrupted:
		c.mu.Unlock()
		return message{}, errInterrupted
	case s.Err() != nil:
		err := s.Err()
		c.mu.Unlock()
		return message{}, status.FromContextError(err).Err()
	case len(s.msgs) == 0:
		err := s.end
		c.mu.Unlock()
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = status.Error(codes.Internal, err.Error())
		} else if !s.method.desc.ClientStreams && !s.received {
			err = status.Error(codes.Internal,
				"cardinality violation: received no request message from non-client-streaming RPC")
		}
		return message{}, err
	}
	m := s.pop()
	s.received = true
	waiting := len(c.out)
	if s.giveBack(); len(c.out) > waiting {
		c.writeSoon()
	} else {
		c.mu.Unlock()
	}
	return m, nil
}

// onlyMessage waits for the end of a request that may have one message only.
func (s *stream) onlyMessage() error {
	m, err := s.nextMessage()
	switch {
	case err == io.EOF:
		return nil
	case err != nil:
		return err
	}
	m.free()
	return status.Error(codes.Internal,
		"cardinality violation: received multiple request messages for non-client-streaming RPC")
}
