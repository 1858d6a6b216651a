package h2

import (
	"context"
	"io"
	"math"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
)

// serveUnary runs the handler of a unary call, whose request is s.first, and answers.
func (s *stream) serveUnary() {
	var reply any
	var compressed byte
	var bufs mem.BufferSlice
	st := s.unpack(&s.first)
	if st == nil {
		var err error
		ctx := context.Context(s)
		if s.slot.waited {
			ctx = s.budget().limit.Writes.Queued(ctx)
		}
		reply, err = s.method.unary(s.method.service, ctx, s.decode, s.c.srv.cfg.Unary)
		s.first.free() // unless decode has
		if err == nil {
			bufs, compressed, err = s.encode(reply)
		}
		st = statusOf(err)
	} else {
		s.reportUnserved(st.Err())
		if refused := s.c.srv.cfg.Refused; refused != nil {
			refused(s, s.method.path, st.Err())
		}
	}
	s.first.free()
	if s.slot.lane != nil {
		s.budget().vacate(s.c, s.slot)
	}
	c := s.c
	c.mu.Lock()
	c.returned(s)
	if st.Code() == codes.OK && !s.closed {
		if s.headerSent || c.sendHeader(s) {
			c.sendMessage(s, bufs, bufs.Len(), compressed)
			bufs = nil
		}
	}
	c.finish(s, st)
	again := s.method.settled && s.closed && s.quiet && s.Err() == nil && !s.followed()
	s.writeNow()
	bufs.Free()
	if again {
		s.recycle()
	}
}

// statusOK is the status of most calls.
var statusOK = status.New(codes.OK, "")

// statusOf is the status that a handler's error stands for.
func statusOf(err error) *status.Status {
	if err == nil {
		return statusOK
	}
	if st, ok := status.FromError(err); ok {
		return st
	}
	return status.FromContextError(err)
}

// recycle gives the call's state to a next one. The context keeps its Done channel, which was never closed.
func (s *stream) recycle() {
	pool := &s.c.srv.calls
	clear(s.fields)
	*s = stream{fields: s.fields[:0], timer: s.timer, decode: s.decode, done: s.done}
	pool.Put(s)
}

// unpack checks a message and decompresses it. It returns why there is none.
func (s *stream) unpack(m *message) *status.Status {
	switch {
	case m.err != nil:
		return status.Convert(m.err)
	case m.compressed == 0:
		return nil
	case m.compressed > 1:
		return status.Newf(codes.Internal, "grpc: received unexpected payload format %d", m.compressed)
	case s.encoding == "":
		return status.New(codes.Internal, "grpc: compressed flag set with identity or empty encoding")
	}
	buf, err := s.expand(m)
	if err != nil {
		return status.Convert(err)
	}
	m.buf, m.compressed = buf, 0
	return nil
}

// decompress returns the content of a compressed message, which is freed by the caller. What would become larger
// than a message may be is given up as soon as that shows.
func (s *stream) decompress(buf mem.Buffer) (mem.BufferSlice, error) {
	cfg := &s.c.srv.cfg
	var in mem.BufferSlice
	if buf != nil {
		in = mem.BufferSlice{buf}
	}
	r := in.Reader()
	defer r.Close()
	plain, err := encoding.GetCompressor(s.encoding).Decompress(r)
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to decompress the message: %v", err)
	}
	if closer, ok := plain.(io.Closer); ok {
		defer closer.Close()
	}
	out, err := mem.ReadAll(io.LimitReader(plain, int64(cfg.MessageBytesMax)+1), cfg.Buffers)
	if err != nil {
		out.Free()
		return nil, status.Errorf(codes.Internal, "grpc: failed to read decompressed data: %v", err)
	}
	if out.Len() > cfg.MessageBytesMax {
		out.Free()
		return nil, status.Errorf(codes.ResourceExhausted,
			"grpc: received message after decompression larger than max %d", cfg.MessageBytesMax)
	}
	return out, nil
}

// decodeFirst is the function that a unary handler decodes its request with.
func (s *stream) decodeFirst(v any) error {
	err := s.unmarshal(&s.first, v)
	if err != nil {
		err = status.Errorf(codes.Internal, "grpc: error unmarshalling request: %v", err)
		s.c.srv.reportInvalid(err)
	}
	return err
}

// unmarshal decodes a message and frees it. The codec takes a reference of its own to what it keeps.
func (s *stream) unmarshal(m *message, v any) error {
	var data mem.BufferSlice
	if m.buf != nil {
		s.one[0] = m.buf
		data = s.one[:]
	}
	err := s.c.srv.cfg.Codec.Unmarshal(data, v)
	s.one[0] = nil
	m.free()
	return err
}

// encode makes the bytes of an answer, compressed as the client compresses.
func (s *stream) encode(v any) (mem.BufferSlice, byte, error) {
	if v == nil {
		return nil, 0, nil
	}
	bufs, err := s.c.srv.cfg.Codec.Marshal(v)
	if err != nil {
		return nil, 0, status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	return s.pack(bufs)
}

// pack compresses a message for a call that wants it. It frees bufs, or returns them as they are.
func (s *stream) pack(bufs mem.BufferSlice) (mem.BufferSlice, byte, error) {
	n := bufs.Len()
	if n > math.MaxInt32 {
		bufs.Free()
		return nil, 0, tooLarge(n)
	}
	if s.sendEnc == "" || n == 0 {
		return bufs, 0, nil
	}
	defer bufs.Free()
	var out mem.BufferSlice
	z, err := encoding.GetCompressor(s.sendEnc).Compress(mem.NewWriter(&out, s.c.srv.cfg.Buffers))
	for i := 0; i < len(bufs) && err == nil; i++ {
		_, err = z.Write(bufs[i].ReadOnlyData())
	}
	if err == nil {
		err = z.Close()
	}
	if err != nil {
		out.Free()
		return nil, 0, status.Errorf(codes.Internal, "grpc: error while compressing: %v", err)
	}
	return out, 1, nil
}
