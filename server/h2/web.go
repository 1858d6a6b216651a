package h2

import (
	"crypto/tls"
	"errors"
	"net/http"
	"net/textproto"
	"net/url"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
)

// A connection whose Conn has a handler for the web serves requests that are none of gRPC too, as net/http would. Such
// a call is a stream like others, whose messages are pieces of its body as they come, and whose data has no prefixes.

// webBufferBytes is how much of an answer waits for more, or for its end, before it is sent.
const webBufferBytes = 4 << 10

// webMethod stands for all requests of the web.
var webMethod = &method{desc: &grpc.StreamDesc{StreamName: "web", ClientStreams: true, ServerStreams: true}, web: true}

// openWeb begins a request of the web. mu is held.
func (c *conn) openWeb(b *headerBlock, r *request) {
	r.timed, r.encoding = false, "identity"
	s := c.newStream(b, r, webMethod)
	if b.ended {
		c.endRequest(s)
	}
	s.running, c.startedID = true, s.id
	go s.serveWeb(r.method, r.path, b.ended)
}

// webRequest is the request as handlers see it. ended says that it has no body.
func (s *stream) webRequest(method, path string, ended bool) (*http.Request, error) {
	where, err := url.ParseRequestURI(path)
	if err != nil {
		return nil, err
	}
	req := &http.Request{
		Method: method, URL: where, RequestURI: path, Proto: "HTTP/2.0", ProtoMajor: 2,
		Header: make(http.Header, len(s.fields)), ContentLength: s.declared, Body: http.NoBody,
	}
	for _, f := range s.fields {
		switch {
		case f.Name == ":authority", f.Name == "host" && req.Host == "":
			req.Host = f.Value
		case f.Name[0] == ':', f.Name == "host":
		case f.Name == "cookie" && req.Header.Get("Cookie") != "": // clients may send it in pieces: RFC 9113 section 8.2.3
			req.Header.Set("Cookie", req.Header.Get("Cookie")+"; "+f.Value)
		default:
			req.Header.Add(textproto.CanonicalMIMEHeaderKey(f.Name), f.Value)
		}
	}
	if ended {
		req.ContentLength = 0
	} else {
		req.Body = &webBody{s: s, awaited: strings.EqualFold(req.Header.Get("Expect"), "100-continue")}
	}
	if s.c.peer.Addr != nil {
		req.RemoteAddr = s.c.peer.Addr.String()
	}
	if secure, ok := s.c.nc.(interface{ ConnectionState() tls.ConnectionState }); ok {
		st := secure.ConnectionState()
		req.TLS = &st
	}
	return req.WithContext(webContext{s}), nil
}

// webContext is a call's context without what it has for grpc's packages.
type webContext struct{ *stream }

// Value implements context.Context.
func (webContext) Value(any) any { return nil }

// serveWeb runs the handler of a request. One that panics has its call reset, as with net/http.
func (s *stream) serveWeb(method, path string, ended bool) {
	defer s.handled(statusOK)
	w := &webWriter{s: s, header: make(http.Header), silent: method == http.MethodHead}
	req, err := s.webRequest(method, path, ended)
	if err != nil {
		w.WriteHeader(http.StatusBadRequest)
		w.end()
		return
	}
	done := false
	defer func() {
		if body, ok := req.Body.(*webBody); ok {
			body.free()
		}
		if !done {
			_ = recover()
			s.abandon()
		}
	}()
	s.c.web.ServeHTTP(w, req)
	w.end()
	done = true
}

// abandon resets a call whose handler has failed, unless it is over.
func (s *stream) abandon() {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	if !s.closed {
		s.c.resetStream(s, http2.ErrCodeInternal, endCancelled)
	}
}

// webBody is what a client sends with a request. One goroutine reads it; any may close it.
type webBody struct {
	s       *stream
	awaited bool // the client sends it only when it is asked for
	buf     mem.Buffer
	rest    []byte // of buf
}

var errBodyClosed = errors.New("h2: request body is closed")

// Read implements io.Reader.
func (b *webBody) Read(p []byte) (int, error) {
	if b.awaited {
		b.awaited = false
		b.s.webContinue()
	}
	for len(b.rest) == 0 {
		b.free()
		m, err := b.s.nextMessage()
		if err != nil {
			return 0, err
		}
		if b.buf = m.buf; b.buf != nil {
			b.rest = b.buf.ReadOnlyData()
		}
	}
	n := copy(p, b.rest)
	b.rest = b.rest[n:]
	return n, nil
}

// free gives back what was read; nobody reads meanwhile.
func (b *webBody) free() {
	if b.buf != nil {
		b.buf.Free()
		b.buf, b.rest = nil, nil
	}
}

// Close wakes a Read that waits.
func (b *webBody) Close() error {
	c := b.s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if b.s.end == nil {
		b.s.end = errBodyClosed
	}
	b.s.recv.Broadcast()
	return nil
}

// webContinue asks for a body that the client holds back.
func (s *stream) webContinue() {
	c := s.c
	c.mu.Lock()
	if !s.closed && !s.headerSent && !s.remoteDone {
		c.webHeader(s, http.StatusContinue, nil)
	}
	c.writeSoon()
}

// webWriter is an answer as handlers see it.
type webWriter struct {
	s      *stream
	header http.Header
	silent bool // the request was for the headers only
	code   int  // 0 until the handler has said it
	sent   bool // the headers are
	buf    []byte

	deadline *time.Timer // see SetWriteDeadline
}

var (
	_ http.ResponseWriter = (*webWriter)(nil)
	_ http.Flusher        = (*webWriter)(nil)
)

// Header implements http.ResponseWriter.
func (w *webWriter) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter.
func (w *webWriter) WriteHeader(code int) {
	if w.code == 0 {
		w.code = code
	}
}

// Write implements http.ResponseWriter. A large answer is copied as the client takes it.
func (w *webWriter) Write(p []byte) (n int, err error) {
	w.WriteHeader(http.StatusOK)
	for n < len(p) && err == nil {
		part := p[n:min(len(p), n+queueBytesMax)]
		w.buf = append(w.buf, part...)
		if n += len(part); len(w.buf) >= webBufferBytes {
			err = w.FlushError()
		}
	}
	return n, err
}

// Flush implements http.Flusher.
func (w *webWriter) Flush() { _ = w.FlushError() }

// FlushError sends what was written so far. Its error says that the client has left.
func (w *webWriter) FlushError() error {
	w.WriteHeader(http.StatusOK)
	return w.send(false)
}

// end sends what is left. An answer that was not flushed before has its length in its headers.
func (w *webWriter) end() {
	w.WriteHeader(http.StatusOK)
	if !w.sent && w.code != http.StatusNoContent && w.code != http.StatusNotModified && w.header.Get("Content-Length") == "" {
		w.header.Set("Content-Length", strconv.Itoa(len(w.buf)))
	}
	_ = w.send(true) // a client that has left misses nothing
}

// send sends what was written, after the headers if they are still to come. It waits as SendMsg does. After last
// comes no more.
func (w *webWriter) send(last bool) error {
	s, data := w.s, w.buf
	w.buf = nil
	c := s.c
	c.mu.Lock()
	for s.queued >= queueBytesMax && !s.closed && s.Err() == nil {
		c.startWriter()
		s.space.Wait()
	}
	if s.closed || s.Err() != nil {
		c.mu.Unlock()
		return s.ended()
	}
	if !w.sent {
		w.sent, s.headerSent = true, true
		if w.header.Get("Content-Type") == "" && len(data) > 0 {
			w.header.Set("Content-Type", http.DetectContentType(data))
		}
		if w.header.Get("Date") == "" {
			w.header.Set("Date", time.Now().UTC().Format(http.TimeFormat))
		}
		s.webDone = last && (w.silent || len(data) == 0)
		c.webHeader(s, w.code, w.header)
	}
	if len(data) > 0 && !w.silent {
		s.queue = append(s.queue, mem.SliceBuffer(data))
		s.queued += len(data)
		c.enqueue(s)
	}
	s.writeNow()
	return nil
}

// webHeader puts a header block into the output. Fields that HTTP/2 has no use for are left out. mu is held.
func (c *conn) webHeader(s *stream, code int, header http.Header) {
	c.pinged = true
	start := len(c.out)
	c.out = c.enc.begin(append(c.out, make([]byte, frameHeaderBytes)...))
	c.out = c.enc.code(c.out, code)
	for name, values := range header {
		switch name {
		case "Connection", "Proxy-Connection", "Keep-Alive", "Trailer", "Transfer-Encoding", "Upgrade":
			continue
		}
		if name = strings.ToLower(name); !validName(name) {
			continue
		}
		for _, v := range values {
			if httpguts.ValidHeaderFieldValue(v) {
				c.out = appendField(c.out, name, v)
			}
		}
	}
	var flags http2.Flags
	if s.webDone {
		flags = http2.FlagHeadersEndStream
	}
	c.out = appendBlock(c.out, start, s.id, flags, c.frameMax)
}

// piece takes up to n bytes of a request's body, as they come. Small ones are put together: a client that sends byte by
// byte does not fill the memory with what is around them.
func (c *conn) piece(s *stream, n int) (int, error) {
	b, err := c.in.some(n)
	if err != nil {
		return 0, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.closed {
		return len(b), nil
	}
	if waiting := len(s.msgs); waiting > 0 {
		last, _ := s.msgs[waiting-1].buf.(mem.SliceBuffer)
		if cap(last)-len(last) >= len(b) {
			s.msgs[waiting-1].buf = append(last, b...)
			return len(b), nil
		}
	}
	s.push(message{buf: append(make(mem.SliceBuffer, 0, max(len(b), webBufferBytes)), b...)})
	return len(b), nil
}
