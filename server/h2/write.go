package h2

import (
	"encoding/binary"
	"math"
	"net"
	"runtime"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const (
	// copyBytesMax is the size up to which a message is copied behind its frame's header. Above it is written from
	// where it stands.
	copyBytesMax = 8 << 10
	// unpooledBytesMax is the size up to which a queued message is copied out of its much larger pooled buffer.
	unpooledBytesMax = 1 << 10
	// batchFrames and batchBytesMax bound the data frames of one write.
	batchFrames   = 32
	batchBytesMax = 256 << 10
	// outBytesKept is the largest output buffer that a connection keeps for the next write. Larger ones, up to
	// outBytesPooled, are shared by all: a watch's burst comes to many connections, one after the other.
	outBytesKept   = 64 << 10
	outBytesPooled = 1 << 20
	// flatBytes is the buffer in which data is put together where each write costs, as with TLS.
	flatBytes = 64 << 10
	// turnsMax is how many times a handler's goroutine writes before another one takes over.
	turnsMax = 4
)

// batch is what one write takes: small frames, then data frames, then what those end.
type batch struct {
	head    []byte // frames as they are
	headers [batchFrames * frameHeaderBytes]byte
	frames  int
	data    net.Buffers  // data frames, with their headers; pieces of buffers in free
	tail    []byte       // frames behind the data
	free    []mem.Buffer // to be freed once it is written
	flying  []*stream    // whose data it has
	iov     net.Buffers
}

// pending says whether something can be written. mu is held.
func (c *conn) pending() bool {
	return len(c.out) > 0 || c.window > 0 && len(c.ready) > 0 || c.phase == finished && !c.hushed
}

// startWriter starts a goroutine that writes if one is needed. mu is held.
func (c *conn) startWriter() {
	if !c.writing && c.pending() {
		c.writing = true
		go c.write(false)
	}
}

// writeSoon is startWriter, and releases mu. It is for who may not wait: the reader and timers.
func (c *conn) writeSoon() {
	c.startWriter()
	c.mu.Unlock()
}

// writeNow releases mu, which is held, and writes on the caller's goroutine unless another one writes already. It
// is for handlers: the first that has something to write does so for all that finish meanwhile. While others are
// about to, it lets them run first, so that one write has the answers of them all.
func (s *stream) writeNow() {
	c := s.c
	if c.writing || !c.pending() {
		c.mu.Unlock()
		return
	}
	c.writing = true
	others := c.running + c.engaged
	if s.engaged {
		others--
	}
	c.mu.Unlock()
	if others > 0 {
		runtime.Gosched()
	}
	c.write(true)
}

// write writes until nothing is left. Its caller has set writing. Who lends its goroutine gets it back after some
// turns.
func (c *conn) write(lent bool) {
	pace := c.srv.cfg.Requests.ResponsePace()
	for turn := 1; ; turn++ {
		c.mu.Lock()
		if !c.gather() {
			c.writing = false
			c.written.Broadcast()
			if c.phase == finished && !c.hushed && !c.aborted {
				c.hush()
			}
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
		large := c.batch.large()
		err := c.send()
		c.mu.Lock()
		c.sent()
		c.written.Broadcast()
		alone := len(c.out) == 0 && c.running == 0 // nobody waits behind a large answer for this connection
		c.mu.Unlock()
		if large && alone {
			pace.GiveWay()
		}
		if err != nil {
			c.abort() // the reader ends the connection; what is still gathered until then fails here too
		}
		if lent && turn == turnsMax {
			go c.write(false)
			return
		}
	}
}

// gather makes the next batch, false when there is nothing to write. mu is held.
func (c *conn) gather() bool {
	b := &c.batch
	if c.aborted || c.hushed {
		c.out = nil
		return false
	}
	b.head, c.out = c.out, b.head[:0]
	for bytes := 0; len(c.ready) > 0 && b.frames < batchFrames && bytes < batchBytesMax && c.window > 0; {
		s := c.ready[0]
		c.ready[0] = nil
		if c.ready = c.ready[1:]; len(c.ready) == 0 {
			c.ready = nil
		}
		s.inReady = false
		if s.closed {
			c.gone--
			continue
		}
		if s.queued == 0 || s.window <= 0 {
			continue
		}
		bytes += c.gatherFrame(s)
		if s.queued > 0 {
			c.enqueue(s)
			continue
		}
		s.space.Broadcast()
		if s.final != nil {
			b.tail = c.finalBlock(b.tail, s)
		}
	}
	return len(b.head)+len(b.data)+len(b.tail) > 0
}

// gatherFrame puts the next data of s into the batch, as much as a frame takes. mu is held.
func (c *conn) gatherFrame(s *stream) int {
	b := &c.batch
	n := int(min(int64(s.queued), s.window, c.window, int64(c.frameMax)))
	h := b.headers[b.frames*frameHeaderBytes:][:frameHeaderBytes]
	b.frames++
	frameHeader{kind: http2.FrameData, stream: s.id, length: n}.put(h)
	b.data = append(b.data, h)
	left, used := n, 0
	for left > 0 {
		buf := s.queue[used]
		p := buf.ReadOnlyData()[s.offset:]
		if len(p) <= left {
			b.free = append(b.free, buf) // the queue's reference becomes the batch's
			s.queue[used] = nil
			used++
			s.offset = 0
		} else {
			p = p[:left]
			buf.Ref()
			b.free = append(b.free, buf)
			s.offset += left
		}
		b.data = append(b.data, p)
		left -= len(p)
	}
	if s.queue = s.queue[used:]; len(s.queue) == 0 {
		s.queue = nil
	}
	had := s.queued
	s.queued -= n
	s.window -= int64(n)
	c.window -= int64(n)
	c.pinged = true
	if had >= queueBytesMax && s.queued < queueBytesMax {
		s.space.Broadcast()
	}
	if !s.flying {
		s.flying = true
		b.flying = append(b.flying, s)
	}
	return n
}

// send writes the batch.
func (c *conn) send() error {
	b := &c.batch
	if len(b.data) == 0 {
		if len(b.head) == 0 {
			b.head, b.tail = b.tail, b.head
		} else if len(b.tail) > 0 {
			b.head = append(b.head, b.tail...)
		}
		_, err := c.nc.Write(b.head)
		return err
	}
	b.iov = b.iov[:0]
	if len(b.head) > 0 {
		b.iov = append(b.iov, b.head)
	}
	b.iov = append(b.iov, b.data...)
	if len(b.tail) > 0 {
		b.iov = append(b.iov, b.tail)
	}
	if c.plain != nil {
		all := b.iov
		counter, counts := c.nc.(interface{ CountWritten(int64) })
		if counts {
			counter.CountWritten(0)
		}
		n, err := all.WriteTo(c.plain)
		if counts {
			counter.CountWritten(n)
		}
		return err
	}
	return c.sendFlat(b.iov)
}

// large says whether the batch takes as long to write as others should wait at most.
func (b *batch) large() bool { return b.frames >= batchFrames/4 }

// sendFlat writes pieces put together.
func (c *conn) sendFlat(pieces net.Buffers) error {
	buf := c.srv.cfg.Buffers.Get(flatBytes)
	defer c.srv.cfg.Buffers.Put(buf)
	flat := (*buf)[:0]
	for _, p := range pieces {
		for len(p) > 0 {
			n := min(len(p), flatBytes-len(flat))
			flat = append(flat, p[:n]...)
			if p = p[n:]; len(flat) == flatBytes {
				if _, err := c.nc.Write(flat); err != nil {
					return err
				}
				flat = flat[:0]
			}
		}
	}
	if len(flat) == 0 {
		return nil
	}
	_, err := c.nc.Write(flat)
	return err
}

// sent gives back what a batch that is written, or failed, has used. mu is held.
func (c *conn) sent() {
	b := &c.batch
	for i, buf := range b.free {
		buf.Free()
		b.free[i] = nil
	}
	for i, s := range b.flying {
		s.flying = false
		b.flying[i] = nil
	}
	clear(b.data[:cap(b.data)])
	clear(b.iov[:cap(b.iov)])
	b.free, b.flying, b.data, b.frames = b.free[:0], b.flying[:0], b.data[:0], 0
	b.head, b.tail = b.head[:0], b.tail[:0]
	if cap(b.head) > outBytesKept {
		c.srv.giveLarge(b.head)
		b.head, c.bursts = nil, true
	}
}

// takeLarge returns an empty large output buffer, or nil.
func (srv *Server) takeLarge() []byte {
	if p, ok := srv.large.Get().(*[]byte); ok {
		return (*p)[:0]
	}
	return nil
}

func (srv *Server) giveLarge(b []byte) {
	if cap(b) <= outBytesPooled {
		srv.large.Put(&b)
	}
}

// sendHeader puts a call's response header into the output. False: it is larger than the peer takes, and the call
// is over. mu is held.
func (c *conn) sendHeader(s *stream) bool {
	s.headerSent = true
	if !c.fits(s, s.header) {
		return false
	}
	c.pinged = true
	start := len(c.out)
	c.out = append(c.out, make([]byte, frameHeaderBytes)...)
	c.out = c.enc.response(c.enc.begin(c.out), 200, s.subtype)
	if s.sendEnc != "" {
		c.out = appendField(c.out, "grpc-encoding", s.sendEnc)
	}
	if len(s.header) > 0 {
		c.out = appendMetadata(c.out, s.header, "")
	}
	c.out = appendBlock(c.out, start, s.id, 0, c.frameMax)
	return true
}

// fits ends the call, and returns false, if md is larger than the peer takes. mu is held.
func (c *conn) fits(s *stream, md metadata.MD) bool {
	if c.headerMax == math.MaxInt64 || len(md) == 0 || int64(metadataBytes(md)) <= c.headerMax {
		return true
	}
	c.resetStream(s, http2.ErrCodeInternal, endCancelled)
	return false
}

// sendMessage puts a message of n bytes into the output, or into the call's queue when it is large, has to wait
// for the client's window, or the output is full. Its buffers are freed, now or when they are written. mu is held.
func (c *conn) sendMessage(s *stream, bufs mem.BufferSlice, n int, compressed byte) {
	if whole := n + prefixBytes; !c.copies(s, whole) {
		prefix := messagePrefix(n, compressed)
		if n <= unpooledBytesMax {
			exact := make(mem.SliceBuffer, whole)
			bufs.CopyTo(exact[copy(exact, prefix[:]):])
			bufs.Free()
			s.queue = append(s.queue, exact)
		} else {
			s.queue = append(append(s.queue, mem.SliceBuffer(prefix[:])), bufs...)
		}
		s.queued += whole
		c.enqueue(s)
		return
	}
	c.beginCopy(s, n, compressed)
	for _, b := range bufs {
		c.out = append(c.out, b.ReadOnlyData()...)
		b.Free()
	}
}

// copies says whether data of so many bytes goes straight into the output. mu is held.
func (c *conn) copies(s *stream, whole int) bool {
	return s.queued == 0 && whole <= copyBytesMax && int64(whole) <= min(s.window, c.window) && len(c.out) <= outBytesMax
}

// beginCopy puts what stands in front of a message of n bytes into the output; the message must follow. mu is held.
func (c *conn) beginCopy(s *stream, n int, compressed byte) {
	whole := n + prefixBytes
	s.window -= int64(whole)
	c.window -= int64(whole)
	c.pinged = true
	if c.bursts && cap(c.out) == 0 {
		c.bursts, c.out = false, c.srv.takeLarge()
	}
	c.out = frameHeader{kind: http2.FrameData, stream: s.id, length: whole}.append(c.out)
	prefix := messagePrefix(n, compressed)
	c.out = append(c.out, prefix[:]...)
}

// messagePrefix is what a gRPC message of n bytes begins with.
func messagePrefix(n int, compressed byte) (prefix [prefixBytes]byte) {
	prefix[0] = compressed
	binary.BigEndian.PutUint32(prefix[1:], uint32(n))
	return prefix
}

// finish ends a call with a status, once its queue is sent. mu is held.
func (c *conn) finish(s *stream, st *status.Status) {
	if s.closed || s.final != nil {
		return
	}
	s.final = st
	if !s.headerSent && len(s.header) > 0 && !c.sendHeader(s) || !c.fits(s, s.trailer) {
		return
	}
	if s.queued == 0 {
		c.out = c.finalBlock(c.out, s)
	}
}

// finalBlock appends the status of a call to dst and retires it. mu is held.
func (c *conn) finalBlock(dst []byte, s *stream) []byte {
	if s.method.web {
		if !s.webDone {
			dst = frameHeader{kind: http2.FrameData, flags: http2.FlagDataEndStream, stream: s.id}.append(dst)
		}
		return c.sayLast(dst, s)
	}
	details := statusDetails(s.final)
	own := ""
	if details != "" {
		own = detailsKey
	}
	c.pinged = true
	start := len(dst)
	var room [frameHeaderBytes]byte
	dst = c.enc.begin(append(dst, room[:]...))
	if !s.headerSent {
		dst = c.enc.response(dst, 200, s.subtype)
	}
	dst = c.enc.status(dst, s.final)
	if details != "" {
		dst = appendField(dst, detailsKey, details)
	}
	if len(s.trailer) > 0 {
		dst = appendMetadata(dst, s.trailer, own)
	}
	return c.sayLast(appendBlock(dst, start, s.id, http2.FlagHeadersEndStream, c.frameMax), s)
}

// sayLast retires a call whose last frame stands in dst. mu is held.
func (c *conn) sayLast(dst []byte, s *stream) []byte {
	if !s.remoteDone {
		dst = appendReset(dst, s.id, http2.ErrCodeNo)
	}
	why := endCancelled
	if s.method.settled && !s.followed() {
		why = endNot
	}
	c.retire(s, why)
	c.checkFinished()
	return dst
}

// answerAtOnce answers a request that no handler sees. mu is held.
func (c *conn) answerAtOnce(b *headerBlock, code int, subtype string, st *status.Status) {
	start := len(c.out)
	c.out = append(c.out, make([]byte, frameHeaderBytes)...)
	c.out = c.enc.status(c.enc.response(c.enc.begin(c.out), code, subtype), st)
	c.out = appendBlock(c.out, start, b.stream, http2.FlagHeadersEndStream, c.frameMax)
	if !b.ended {
		c.out = appendReset(c.out, b.stream, http2.ErrCodeNo)
	}
	c.pinged = true
}

// tooLarge is the error of a message that gRPC has no length for.
func tooLarge(n int) error {
	return status.Errorf(codes.ResourceExhausted, "trying to send message larger than max (%d vs. %d)", n, math.MaxInt32)
}
