package h2

import (
	"encoding/binary"
	"io"
	"math"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
)

const (
	// prefixBytes is what a gRPC message begins with: whether it is compressed, and its length.
	prefixBytes = 5
	// bodyBytesFirst is the largest first buffer of a message that no RequestBudget counts.
	bodyBytesFirst = 16 << 10
	// countedGrowth is how many times the received part of a counted message its buffer may hold. Growing copies.
	countedGrowth = 16
	// grantMax keeps a window that is opened for a whole message below HTTP/2's limit.
	grantMax = 1 << 30
)

// message is a request message, or why there is none.
type message struct {
	buf        mem.Buffer // nil when it is empty
	compressed byte       // the flag of its prefix
	err        error
	packed     []byte // instead of the above: several small messages, each with its prefix
}

func (m *message) free() {
	if m.buf != nil {
		m.buf.Free()
		m.buf = nil
	}
}

// data takes a DATA frame.
func (c *conn) data(h frameHeader) error {
	if h.stream == 0 {
		return broken(http2.ErrCodeProtocol, "DATA without a stream")
	}
	n, padding := h.length, 0
	if h.flags.Has(http2.FlagDataPadded) {
		if n == 0 {
			return broken(http2.ErrCodeFrameSize, "DATA without its padding's length")
		}
		b, err := c.in.next(1)
		if err != nil {
			return err
		}
		padding = int(b[0])
		if n -= 1 + padding; n < 0 {
			return broken(http2.ErrCodeProtocol, "padding longer than its frame")
		}
	}
	if n > 0 || h.flags.Has(http2.FlagDataEndStream) {
		c.empties = 0
	} else if err := c.empty(); err != nil {
		return err
	}
	c.dataBytes.Add(int64(n))
	s, err := c.receiving(h)
	if err != nil {
		return err
	}
	if s == nil {
		return c.in.discard(n + padding)
	}
	err = c.assemble(s, n)
	if err == nil {
		err = c.in.discard(padding)
	}
	c.received(s, n, h.length-n, h.flags.Has(http2.FlagDataEndStream))
	return err
}

// receiving counts a frame in the windows and returns the call that it is for, nil if that is over.
func (c *conn) receiving(h frameHeader) (*stream, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.recvLeft -= h.length; c.recvLeft < 0 {
		return nil, broken(http2.ErrCodeFlowControl, "more data than the connection's window")
	}
	if c.unacked += uint32(h.length); c.unacked >= recvWindowConn/2 {
		c.out = appendWindowUpdate(c.out, 0, c.unacked)
		c.recvLeft += int(c.unacked)
		c.unacked = 0
	}
	s := c.streams[h.stream]
	switch {
	case s == nil && c.idle(h.stream):
		return nil, c.empty()
	case s == nil:
		return nil, nil
	case s.remoteDone:
		c.resetStream(s, http2.ErrCodeStreamClosed, endCancelled)
		return nil, nil
	}
	if s.recvLeft -= h.length; s.recvLeft < 0 {
		c.resetStream(s, http2.ErrCodeFlowControl, endCancelled)
		return nil, nil
	}
	if s.method.unary != nil && s.skip {
		// Its handler has all that it wants, and may be done at any time: s may then be another call's.
		s.remoteDone = h.flags.Has(http2.FlagDataEndStream)
		return nil, nil
	}
	s.assembling = true
	return s, nil
}

// assemble puts n bytes to the message that they belong to.
func (c *conn) assemble(s *stream, n int) error {
	for n > 0 {
		if s.skip {
			return c.in.discard(n)
		}
		if s.method.web {
			m, err := c.piece(s, n)
			if err != nil {
				return err
			}
			n -= m
			continue
		}
		if s.body == nil {
			b, err := c.in.some(min(n, prefixBytes-s.prefixed))
			if err != nil {
				return err
			}
			n -= len(b)
			if s.prefixed += copy(s.prefix[s.prefixed:], b); s.prefixed == prefixBytes {
				s.begin(n)
			}
			continue
		}
		had := len(*s.body)
		m, err := c.in.into(s.room(min(n, s.want-had)))
		if err != nil {
			return err
		}
		n -= m
		if *s.body = (*s.body)[:had+m]; had+m == s.want {
			s.complete()
		}
	}
	return nil
}

// begin starts a message whose prefix is there. Its frame has n more bytes.
func (s *stream) begin(n int) {
	most := s.c.srv.cfg.MessageBytesMax
	length := binary.BigEndian.Uint32(s.prefix[1:])
	if uint64(length) > math.MaxInt {
		s.skip = true
		s.deliver(message{err: status.Errorf(codes.ResourceExhausted,
			"grpc: received message larger than max length allowed on current machine (%d vs. %d)", length, math.MaxInt)})
		return
	}
	if uint64(length) > uint64(most) {
		s.skip = true
		s.deliver(message{err: status.Errorf(codes.ResourceExhausted,
			"grpc: received message larger than max (%d vs. %d)", length, most)})
		return
	}
	s.want = int(length)
	if s.want == 0 {
		s.complete()
		return
	}
	if err := s.openBody(prefixBytes + n); err != nil {
		s.skip = true
		s.deliver(message{err: err})
	}
}

// room returns the next bytes of the message's buffer, between one and n. A full buffer is changed for a larger
// one.
func (s *stream) room(n int) []byte {
	b := *s.body
	if len(b) == cap(b) && s.claim != nil {
		b = append(make([]byte, 0, s.countedBytes(len(b))), b...)
		*s.body = b
	} else if len(b) == cap(b) {
		grown := s.c.srv.cfg.Buffers.Get(min(s.want, 4*len(b)))
		*grown = (*grown)[:copy(*grown, b)]
		s.c.srv.cfg.Buffers.Put(s.body)
		s.body, b = grown, *grown
	}
	return b[len(b):min(cap(b), len(b)+n)]
}

// complete delivers the message that is whole.
func (s *stream) complete() {
	if s.method.unary == nil && s.queuePacked() {
		return
	}
	m := message{compressed: s.prefix[0]}
	if s.body != nil {
		m.buf = mem.NewBuffer(s.body, s.closeBody())
	}
	s.body, s.prefixed = nil, 0
	s.deliver(m)
}

// deliver hands a message, or why there is none, to the handler. A unary one takes a single message; its call is
// begun when the frame has been read to its end.
func (s *stream) deliver(m message) {
	c := s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case s.closed:
		m.free()
	case s.method.unary != nil:
		s.skip, s.due, s.first = true, true, m
	default:
		s.push(m)
	}
}

// push puts a message into a stream's queue. c.mu is held.
func (s *stream) push(m message) {
	s.msgs = append(s.msgs, m)
	s.waiting++
	if !s.engaged {
		s.engaged = true
		s.c.engaged++
	}
	s.recv.Signal()
}

// received ends a frame of n bytes of data and extra bytes around them: it gives back what the window may have
// again, and begins a unary call whose message is whole. Data that waits for the handler is given back when it
// has been taken; so is data of a message that others wait in front of.
func (c *conn) received(s *stream, n, extra int, last bool) {
	c.mu.Lock()
	s.assembling = false
	if s.closed {
		s.freeBody()
		s.reportUnserved(s.Err())
		c.mu.Unlock()
		return
	}
	s.held += n
	if s.missing = 0; s.body != nil {
		s.missing = min(s.want-len(*s.body), grantMax)
	}
	s.owed += extra
	if s.got += int64(n); s.declared >= 0 && (s.got > s.declared || last && s.got < s.declared) {
		c.resetStream(s, http2.ErrCodeProtocol, endCancelled)
		c.mu.Unlock()
		return
	}
	if last {
		c.endRequest(s)
	}
	s.giveBack()
	c.begin(s)
}

// endRequest notes that the client has sent all. mu is held.
func (c *conn) endRequest(s *stream) {
	s.remoteDone = true
	end := io.EOF
	if s.body != nil { // inside its prefix it is as if it had not begun, as with grpc-go
		end = io.ErrUnexpectedEOF
		s.freeBody()
	}
	if s.method.unary == nil {
		s.end = end
		s.recv.Broadcast()
		return
	}
	if !s.skip {
		s.skip, s.due, s.first = true, true, message{err: end}
	}
}

// begin gives a unary call that is due to a worker. mu is held, and released.
func (c *conn) begin(s *stream) {
	due := s.due && !c.diverted(s) && (c.srv.cfg.Incoming == nil || c.srv.cfg.Incoming.admit(s))
	if due {
		s.due, s.running = false, true
		c.running++
	}
	c.mu.Unlock()
	if due {
		c.srv.workers.run(s)
	}
}

// giveBack opens the client's window for a call by what the handler has taken. If the handler waits for a message that
// does not fit the window, the rest of it is granted in advance, so that it takes one more round trip at any size.
// c.mu is held.
func (s *stream) giveBack() {
	if s.method.unary != nil && s.claim != nil && s.claim.withheld.Load() {
		return
	}
	grant := 0
	if len(s.msgs) == 0 && !(s.method.unary != nil && s.skip) {
		s.owed += s.held
		s.held = 0
		grant = s.missing - s.recvLeft
	}
	if s.owed >= recvWindow/2 {
		grant = max(grant, s.owed)
	}
	if grant > 0 && !s.remoteDone {
		s.c.out = appendWindowUpdate(s.c.out, s.id, uint32(grant))
		s.recvLeft += grant
		s.owed -= grant
	}
}

// freeBody drops a message that is not whole.
func (s *stream) freeBody() {
	if s.body != nil {
		s.closeBody().Put(s.body)
		s.body = nil
	}
}
