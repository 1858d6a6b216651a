package h2

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// stream is one call: its state in the connection, its context, and what grpc's packages ask of a call.
//
// One of a settled unary method is used again once its handler has returned, all of its answer stands in the
// connection's output, and nothing has cut it short. Whoever might still come upon it by then, which is the
// reader alone, finds it by its number under the connection's mutex, and no longer.
type stream struct {
	// Fixed while the call is open.
	c         *conn
	id        uint32
	method    *method
	fields    []hpack.HeaderField
	authority bool   // among fields
	subtype   string // of the content type
	encoding  string // of the request's messages; empty for none
	deadline  time.Time
	declared  int64 // content-length, -1 without
	openEnded bool  // see Config.OpenEnded

	// Owned by the connection's reader, and by who retires the call between two frames.
	prefix   [prefixBytes]byte
	prefixed int     // bytes of it
	body     *[]byte // of the message that is coming in; nil while its prefix is
	want     int     // length of that message
	claim    *claim  // of a unary request that the request budget counts
	skip     bool    // no message is wanted any more
	got      int64   // bytes of data

	waits []*gateWait // owned like the fields above, and then by the handler

	// Guarded by c.mu.
	first       message   // of a unary call
	due         bool      // it is there
	parked      bool      // it waits for a slot
	slot        slot      // held while its handler runs
	msgs        []message // of a stream
	waiting     int       // messages in msgs, counting each packed one
	engaged     bool      // the handler has not come back for more since the last one
	end         error     // why no more come
	received    bool      // the handler has had one
	interrupted bool      // the handler wants no more
	recvLeft    int       // of the client's window
	held, owed  int       // bytes that the handler is to take, and that the window gets back (negative after an advance)
	missing     int       // bytes of the incoming message that have not arrived
	remoteDone  bool      // the client has sent all
	assembling  bool      // the reader is inside a frame of the call
	running     bool      // its handler is
	closed      bool      // it is not in the connection any more
	recv, space sync.Cond // RecvMsg waits for a message, SendMsg for room in the queue

	window     int64        // for what is sent
	headerSent bool         // or is about to be
	webDone    bool         // its headers were all of an answer to the web
	sendEnc    string       // of answers; empty for none
	header     metadata.MD  // to be sent
	trailer    metadata.MD  // to be sent
	queue      []mem.Buffer // data that waits for a window, message prefixes included
	offset     int          // of the queue's first buffer: bytes that are sent
	queued     int          // bytes of the queue
	inReady    bool         // stands in c.ready
	flying     bool         // data of it is in the batch that is being written
	final      *status.Status

	// The context. over is published to readers; ctxMu guards the rest.
	over  atomic.Uint32 // endKind
	ctxMu sync.Mutex    // held by whoever uses the context, and below c.mu
	done  chan struct{}
	after map[*byte]func()
	// derived counts the contexts that the context package has begun to derive, less those that came to AfterFunc.
	derived int
	md      metadata.MD

	timer  *time.Timer     // of the deadline
	quiet  bool            // guarded by c.mu: the timer neither runs nor will
	decode func(any) error // decodeFirst, made once
	one    [1]mem.Buffer   // for decode
}

var _ grpc.ServerTransportStream = (*stream)(nil)

// newStream opens a call. c.mu is held.
func (c *conn) newStream(b *headerBlock, r *request, m *method) *stream {
	var s *stream
	if m.settled {
		s, _ = c.srv.calls.Get().(*stream)
	}
	if s == nil {
		s = new(stream)
		s.decode = s.decodeFirst
	}
	s.c, s.id, s.method = c, b.stream, m
	s.openEnded = m.openEnded || m.web && c.srv.cfg.OpenEnded(r.path)
	s.fields, b.fields = b.fields, s.fields[:0]
	s.authority, s.subtype, s.encoding, s.declared = r.authorities > 0, r.subtype, r.encoding, r.declared
	s.recv.L, s.space.L = &c.mu, &c.mu
	s.recvLeft, s.window = recvWindow, c.initialWindow
	if r.encoding != "identity" {
		s.sendEnc = r.encoding
	} else {
		s.encoding = ""
	}
	c.streams[s.id] = s
	if r.timed {
		s.deadline = time.Now().Add(r.timeout)
		if s.timer == nil {
			s.timer = time.AfterFunc(r.timeout, s.expire)
		} else {
			s.timer.Reset(r.timeout)
		}
	}
	return s
}

// expire ends a call whose deadline has passed.
func (s *stream) expire() {
	c := s.c
	c.mu.Lock()
	if !s.closed {
		c.resetStream(s, http2.ErrCodeCancel, endDeadline)
	}
	c.writeSoon()
}

// resetStream cuts a call short. c.mu is held.
func (c *conn) resetStream(s *stream, code http2.ErrCode, why endKind) {
	c.out = appendReset(c.out, s.id, code)
	c.retire(s, why)
	c.checkFinished()
}

// resetStalled is Call.Reset.
func (c *conn) resetStalled(id uint32) (closed bool) {
	c.mu.Lock()
	s := c.streams[id]
	switch {
	case s == nil:
		c.mu.Unlock()
	case s.flying:
		c.mu.Unlock()
		c.report("stalled", "the client stopped reading a response")
		c.abort()
		return true
	default:
		c.resetStream(s, http2.ErrCodeEnhanceYourCalm, endCancelled)
		c.writeSoon()
	}
	return false
}

// retire takes a call out of the connection, drops what it has queued and wakes who waits for it. Its context
// ends for the reason given; endNot leaves it alone. c.mu is held.
func (c *conn) retire(s *stream, why endKind) {
	s.closed = true
	delete(c.streams, s.id)
	c.unready(s)
	for i, b := range s.queue {
		b.Free()
		s.queue[i] = nil
	}
	s.queue, s.queued, s.offset = s.queue[:0], 0, 0
	for i := range s.msgs {
		s.msgs[i].free()
	}
	s.msgs, s.waiting = nil, 0
	unserved := !s.assembling && (s.body != nil || s.due) // within a frame, the reader reports it
	if !s.assembling {
		s.freeBody()
	}
	s.disengage()
	if s.due {
		s.due = false
		s.unpark()
		s.first.free()
	}
	if why != endNot {
		s.finishContext(why)
	}
	if unserved {
		s.reportUnserved(s.Err())
	}
	s.quiet = s.deadline.IsZero() || s.timer.Stop()
	if s.running {
		c.orphans++
	}
	s.recv.Broadcast()
	s.space.Broadcast()
}

// goneMax is how many calls that are over may stand in line to send data.
const goneMax = 32

// enqueue notes that s may have data to send. mu is held.
func (c *conn) enqueue(s *stream) {
	if !s.inReady && !s.closed && s.queued > 0 && s.window > 0 {
		s.inReady = true
		c.ready = append(c.ready, s)
	}
}

// unready notes that s, which is over, stands in ready for nothing. Where the connection's window lets nobody
// take a turn, such calls are not kept: once they are goneMax and outnumber the others they go. mu is held.
func (c *conn) unready(s *stream) {
	if !s.inReady {
		return
	}
	if c.gone++; c.gone <= goneMax || 2*c.gone <= len(c.ready) {
		return
	}
	c.ready = slices.DeleteFunc(c.ready, func(s *stream) bool { return s.closed })
	c.gone = 0
}

// disengage notes that the handler waits for a message, or needs no more. c.mu is held.
func (s *stream) disengage() {
	if s.engaged {
		s.engaged = false
		s.c.engaged--
	}
}

// returned notes that a handler has returned. c.mu is held.
func (c *conn) returned(s *stream) {
	s.running = false
	if s.method.unary != nil {
		c.running--
	}
	if s.closed {
		if c.orphans--; c.orphans == orphansMax {
			c.written.Broadcast()
		}
	}
}

// Method implements grpc.ServerTransportStream.
func (s *stream) Method() string { return s.method.path }

// errHeaderSent has grpc-go's words.
func errHeaderSent() error {
	return status.Error(codes.Internal, "transport: SendHeader called multiple times")
}

// SetHeader adds to the header metadata, which goes out with SendHeader, the first message, or the status.
func (s *stream) SetHeader(md metadata.MD) error {
	if len(md) == 0 {
		return nil
	}
	if err := checkMetadata(md); err != nil {
		return err
	}
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	if s.closed || s.headerSent {
		return errHeaderSent()
	}
	s.header = metadata.Join(s.header, md)
	return nil
}

// SendHeader sends the header metadata, and md with it.
func (s *stream) SendHeader(md metadata.MD) error {
	if err := checkMetadata(md); err != nil {
		return err
	}
	c := s.c
	c.mu.Lock()
	switch {
	case s.closed:
		c.mu.Unlock()
		return s.ended()
	case s.headerSent:
		c.mu.Unlock()
		return errHeaderSent()
	}
	s.header = metadata.Join(s.header, md)
	ok := c.sendHeader(s)
	c.writeSoon()
	if !ok {
		return errListTooLarge()
	}
	return nil
}

// SetTrailer adds to the metadata that goes out with the status.
func (s *stream) SetTrailer(md metadata.MD) error {
	if len(md) == 0 {
		return nil
	}
	if err := checkMetadata(md); err != nil {
		return err
	}
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	if s.closed {
		return errHeaderSent()
	}
	s.trailer = metadata.Join(s.trailer, md)
	return nil
}

// ended is the error of using a call that is over.
func (s *stream) ended() error {
	s.c.mu.Lock()
	gone := s.c.closed
	s.c.mu.Unlock()
	switch err := s.Err(); {
	case gone:
		return status.Error(codes.Unavailable, "transport is closing")
	case err != nil:
		return status.FromContextError(err).Err()
	}
	return status.Error(codes.Canceled, "context canceled")
}

func errListTooLarge() error {
	return status.Error(codes.Internal, "transport: trying to send header list size larger than the limit set by peer")
}
