package h2

import (
	"encoding/base64"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/status"
)

// continuationsMax is how many CONTINUATION frames a header block may have (CVE-2023-45288): enough for
// headerBytesMax.
const continuationsMax = 2 * headerBytesMax / frameBytesMax

// timeoutMin is a deadline that no call can keep. It is answered, where a later one that passes resets its call.
const timeoutMin = 20 * time.Microsecond

// headerBlock collects the fields of one header block. What is too large is decoded all the same, for the blocks
// after it need the table as it left it, but not kept.
type headerBlock struct {
	open   bool // more frames of it are to come
	stream uint32
	ended  bool // END_STREAM
	frames int
	bytes  int // of the list, as the announced limit counts them
	fields []hpack.HeaderField
	large  bool
}

// verbose has each field that clients send written to the standard logger, as Go's HTTP/2 server does.
var verbose = strings.Contains(os.Getenv("GODEBUG"), "http2debug=2")

func (b *headerBlock) add(f hpack.HeaderField) {
	if verbose {
		log.Printf("http2: decoded hpack field %v", f)
	}
	if b.bytes += int(f.Size()); b.bytes > headerBytesMax {
		b.large = true
		return
	}
	b.fields = append(b.fields, f)
}

// trailers says whether the block can be no request's beginning, but its end.
func (b *headerBlock) trailers() bool {
	return b.ended && !b.large && (len(b.fields) == 0 || !strings.HasPrefix(b.fields[0].Name, ":"))
}

// headers takes a HEADERS frame.
func (c *conn) headers(h frameHeader, p []byte) error {
	if h.stream == 0 {
		return broken(http2.ErrCodeProtocol, "HEADERS without a stream")
	}
	c.empties = 0
	padding, skip := 0, 0
	if h.flags.Has(http2.FlagHeadersPadded) {
		if len(p) == 0 {
			return broken(http2.ErrCodeFrameSize, "HEADERS without its padding's length")
		}
		padding, skip = int(p[0]), 1
	}
	if h.flags.Has(http2.FlagHeadersPriority) {
		skip += 5
	}
	if skip+padding > len(p) {
		if skip > len(p) {
			return broken(http2.ErrCodeFrameSize, "HEADERS frame size")
		}
		return broken(http2.ErrCodeProtocol, "padding longer than its frame")
	}
	clear(c.block.fields) // what the last call had is not kept alive
	c.block = headerBlock{
		open: true, stream: h.stream, ended: h.flags.Has(http2.FlagHeadersEndStream), fields: c.block.fields[:0],
	}
	return c.fragment(p[skip:len(p)-padding], h.flags.Has(http2.FlagHeadersEndHeaders))
}

// continuation takes a CONTINUATION frame.
func (c *conn) continuation(h frameHeader, p []byte) error {
	if !c.block.open {
		return broken(http2.ErrCodeProtocol, "CONTINUATION without HEADERS")
	}
	if c.block.frames++; c.block.frames > continuationsMax {
		return broken(http2.ErrCodeEnhanceYourCalm, "too many CONTINUATION frames")
	}
	return c.fragment(p, h.flags.Has(http2.FlagContinuationEndHeaders))
}

// fragment decodes a part of a header block.
func (c *conn) fragment(p []byte, last bool) error {
	if _, err := c.decoder.Write(p); err != nil {
		return c.undecodable(err)
	}
	if !last {
		return nil
	}
	c.block.open = false
	if err := c.decoder.Close(); err != nil {
		return c.undecodable(err)
	}
	return c.headersDone()
}

func (c *conn) undecodable(err error) error {
	if errors.Is(err, hpack.ErrStringLength) {
		return broken(http2.ErrCodeEnhanceYourCalm, "header field too large")
	}
	return broken(http2.ErrCodeCompression, err.Error())
}

// headersDone opens the call that a header block is for, or ends the request of one that is open.
func (c *conn) headersDone() error {
	b := &c.block
	c.mu.Lock()
	if s := c.streams[b.stream]; s != nil {
		switch {
		case s.remoteDone:
			c.resetStream(s, http2.ErrCodeStreamClosed, endCancelled)
		case !b.ended, b.large, s.declared >= 0 && s.got < s.declared:
			c.resetStream(s, http2.ErrCodeProtocol, endCancelled)
		default: // trailers, which say nothing in gRPC
			c.endRequest(s)
			c.begin(s)
			return nil
		}
		c.mu.Unlock()
		return nil
	}
	defer c.mu.Unlock()
	switch {
	case b.stream <= c.lastID && b.trailers():
		return nil // the call was over, or reset, before its client could know
	case (b.stream%2 == 0 || b.stream <= c.lastID) && !new(request).read(b.fields):
		c.out = appendReset(c.out, b.stream, http2.ErrCodeProtocol) // as in grpc-go, a malformed block costs only its stream
		return nil
	case b.stream%2 == 0:
		return broken(http2.ErrCodeProtocol, "a client's stream with an even number")
	case b.stream <= c.lastID:
		return broken(http2.ErrCodeStreamClosed, "HEADERS on a stream that is closed")
	case c.phase >= leaving:
		return nil // the client has been told that this call will not be served
	}
	return c.open(b)
}

// open begins a call, or refuses it. mu is held, throughout: a handler that runs at once finds all settled.
func (c *conn) open(b *headerBlock) error {
	refuse := func(code http2.ErrCode) error {
		c.out = appendReset(c.out, b.stream, code)
		return nil
	}
	if b.large {
		c.lastID = b.stream
		return refuse(http2.ErrCodeFrameSize)
	}
	var r request
	if !r.read(b.fields) {
		return refuse(http2.ErrCodeProtocol) // its number stays free, as in grpc-go
	}
	c.lastID = b.stream
	web := !r.grpc && c.web != nil
	if (web || !r.wrong()) && uint32(min(len(c.streams), windowMax)) >= c.srv.cfg.StreamsMax {
		return refuse(http2.ErrCodeRefusedStream)
	}
	if web {
		c.openWeb(b, &r)
		return nil
	}
	if st, code := r.verdict(); st != nil {
		c.srv.reportInvalid(st.Err())
		c.answerAtOnce(b, code, r.subtype, st)
		return nil
	}
	m, st := c.srv.find(r.path)
	if st == nil && r.encoding != "" && r.encoding != encoding.Identity && encoding.GetCompressor(r.encoding) == nil {
		st = status.Newf(codes.Unimplemented, "grpc: Decompressor is not installed for grpc-encoding %q", r.encoding)
	}
	if st != nil {
		c.srv.reportInvalid(st.Err())
		c.answerAtOnce(b, http.StatusOK, r.subtype, st)
		return nil
	}
	s := c.newStream(b, &r, m)
	if b.ended {
		c.endRequest(s)
	}
	if (m.unary == nil || s.due) && c.diverted(s) {
		return nil
	}
	if m.unary == nil {
		s.running = true
		go s.serveStream()
	} else if s.due { // without a message: rare enough for a goroutine
		s.due, s.running = false, true
		c.running++
		go s.serveUnary()
	}
	return nil
}

// find returns the method of a path, or why there is none, in grpc-go's words.
func (s *Server) find(path string) (*method, *status.Status) {
	if m := s.methods[path]; m != nil {
		return m, nil
	}
	name, slash := strings.CutPrefix(path, "/")
	at := strings.LastIndexByte(name, '/')
	switch {
	case !slash || at < 0:
		return nil, status.Newf(codes.Unimplemented, "malformed method name: %q", path)
	case !s.services[name[:at]]:
		return nil, status.Newf(codes.Unimplemented, "unknown service %v", name[:at])
	}
	return nil, status.Newf(codes.Unimplemented, "unknown method %v for service %v", name[at+1:], name[:at])
}

func (s *Server) reportInvalid(err error) {
	if s.cfg.Invalid != nil {
		s.cfg.Invalid(err)
	}
}

// request is what the headers of a call say.
type request struct {
	method, scheme, path string
	contentType, subtype string
	encoding             string
	authorities, hosts   int
	declared             int64 // content-length, -1 without
	timed                bool
	timeout              time.Duration
	grpc                 bool
	invalid              *status.Status // a header that is not what it should be
}

// read takes the fields, and returns false if they make no request of HTTP/2.
//
// Rule: RFC 9113 section 8.2 and 8.3.
func (r *request) read(fields []hpack.HeaderField) bool {
	r.declared = -1
	var pseudo [4]int
	regular := false
	for i := range fields {
		name, value := fields[i].Name, fields[i].Value
		if !httpguts.ValidHeaderFieldValue(value) {
			return false
		}
		if strings.HasPrefix(name, ":") {
			if regular {
				return false
			}
			switch name {
			case ":method":
				r.method = value
				pseudo[0]++
			case ":scheme":
				r.scheme = value
				pseudo[1]++
			case ":path":
				r.path = value
				pseudo[2]++
			case ":authority":
				pseudo[3]++
			default:
				return false
			}
			continue
		}
		regular = true
		if !validName(name) || !r.field(name, value) {
			return false
		}
	}
	r.authorities = pseudo[3]
	return pseudo[0] == 1 && pseudo[1] == 1 && pseudo[2] == 1 && pseudo[3] <= 1 && r.path != ""
}

// field takes one regular field, false if it may not be there.
func (r *request) field(name, value string) bool {
	switch name {
	case "content-type":
		subtype, ok := contentSubtype(value)
		if !ok {
			r.contentType = value
			break
		}
		r.subtype, r.grpc = subtype, true
	case "grpc-encoding":
		r.encoding = value
	case "grpc-timeout":
		var err error
		r.timed = true
		if r.timeout, err = parseTimeout(value); err != nil {
			r.invalid = status.Newf(codes.Internal, "malformed grpc-timeout: %v", err)
		}
	case "host":
		r.hosts++
	case "te":
		return value == "trailers"
	case "connection", "proxy-connection", "keep-alive", "transfer-encoding", "upgrade":
		return false
	case "content-length":
		n, err := strconv.ParseInt(value, 10, 64)
		if err != nil || n < 0 {
			return false
		}
		r.declared = n
	default:
		if strings.HasSuffix(name, "-bin") && !reserved(name) {
			if _, err := decodeBinary(value); err != nil {
				r.invalid = status.Newf(codes.Internal, "malformed binary metadata %q in header %q: %v", value, name, err)
			}
		}
	}
	return true
}

// wrong says whether the request is refused whatever the limit of calls is.
func (r *request) wrong() bool {
	return r.hosts > 1 || !r.grpc || r.invalid != nil || r.authorities+r.hosts == 0
}

// verdict is the answer to a request that is none of gRPC, with its HTTP status; nil to one that is.
func (r *request) verdict() (*status.Status, int) {
	switch {
	case r.hosts > 1:
		return status.Newf(codes.Internal,
			"num values of :authority: %v, num values of host: %v, both must only have 1 value as per HTTP/2 spec",
			r.authorities, r.hosts), http.StatusBadRequest
	case !r.grpc:
		return status.Newf(codes.InvalidArgument, "invalid gRPC request content-type %q", r.contentType),
			http.StatusUnsupportedMediaType
	case r.invalid != nil:
		return r.invalid, http.StatusBadRequest
	case r.authorities+r.hosts == 0:
		return status.New(codes.Internal, "no host or :authority header present"), http.StatusBadRequest
	case r.method != http.MethodPost:
		return status.Newf(codes.Internal, "Received a HEADERS frame with :method %q which should be POST", r.method),
			http.StatusMethodNotAllowed
	case r.timed && r.timeout < timeoutMin:
		return status.New(codes.DeadlineExceeded, "context deadline exceeded"), http.StatusOK
	}
	return nil, 0
}

// validName says whether a field's name is a token without capitals.
func validName(name string) bool {
	for i := range len(name) {
		if c := name[i]; c >= 'A' && c <= 'Z' || !httpguts.IsTokenRune(rune(c)) {
			return false
		}
	}
	return name != ""
}

// contentSubtype returns what follows application/grpc in a content type.
func contentSubtype(v string) (subtype string, ok bool) {
	rest, ok := strings.CutPrefix(v, contentTypeGRPC)
	if !ok || rest == "" {
		return "", ok
	}
	return rest[1:], rest[0] == '+' || rest[0] == ';'
}

// parseTimeout reads a grpc-timeout, in grpc-go's words where it is none.
func parseTimeout(v string) (time.Duration, error) {
	if len(v) < 2 {
		return 0, fmt.Errorf("transport: timeout string is too short: %q", v)
	}
	if len(v) > 9 {
		return 0, fmt.Errorf("transport: timeout string is too long: %q", v)
	}
	var unit time.Duration
	switch v[len(v)-1] {
	case 'H':
		unit = time.Hour
	case 'M':
		unit = time.Minute
	case 'S':
		unit = time.Second
	case 'm':
		unit = time.Millisecond
	case 'u':
		unit = time.Microsecond
	case 'n':
		unit = time.Nanosecond
	default:
		return 0, fmt.Errorf("transport: timeout unit is not recognized: %q", v)
	}
	n, err := strconv.ParseUint(v[:len(v)-1], 10, 64)
	if err != nil {
		return 0, err
	}
	const most = uint64(1<<63 - 1)
	if n > most/uint64(unit) {
		return time.Duration(most), nil
	}
	return time.Duration(n) * unit, nil
}

// decodeBinary reads the value of a header whose name ends with -bin, with or without padding.
func decodeBinary(v string) ([]byte, error) {
	if len(v)%4 == 0 {
		return base64.StdEncoding.DecodeString(v)
	}
	return base64.RawStdEncoding.DecodeString(v)
}
