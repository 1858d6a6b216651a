package h2_test

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// told writes what a client has seen of a call.
func told(out *strings.Builder, m *bytesValue, err error, header, trailer metadata.MD) {
	st := status.Convert(err)
	fmt.Fprintf(out, "%v %q", st.Code(), st.Message())
	for _, d := range st.Details() {
		fmt.Fprintf(out, " detail %v", d)
	}
	if m != nil {
		fmt.Fprintf(out, " %d bytes", len(m.GetValue()))
	}
	for _, md := range []metadata.MD{header, trailer} {
		delete(md, "x-user-agent")
		delete(md, "x-authority") // the two servers have different ports
		names := make([]string, 0, len(md))
		for k, v := range md {
			names = append(names, fmt.Sprintf("%s=%q", k, v))
		}
		slices.Sort(names)
		fmt.Fprintf(out, " | %s", strings.Join(names, " "))
	}
	out.WriteByte('\n')
}

// stories are what clients of grpc-go do. Each returns what it has seen, which does not depend on the server.
func stories() map[string]func(*testing.T, *served, *strings.Builder) {
	unary := func(name string, m *bytesValue, o ...grpc.CallOption) func(*testing.T, *served, *strings.Builder) {
		return func(t *testing.T, s *served, out *strings.Builder) {
			var header, trailer metadata.MD
			conn := s.dial(t)
			for range 2 { // the second finds the header table filled
				r, err := call(t, conn, name, m, append(o, grpc.Header(&header), grpc.Trailer(&trailer))...)
				told(out, r, err, header, trailer)
			}
		}
	}
	all := map[string]func(*testing.T, *served, *strings.Builder){
		"echo":            unary("Echo", numbered(7)),
		"settled":         unary("Settled", numbered(7)),
		"empty":           unary("Echo", &bytesValue{}),
		"no answer":       unary("Nothing", numbered(0)),
		"plain error":     unary("Plain", numbered(0)),
		"unknown method":  unary("Other", numbered(0)),
		"large request":   unary("Echo", &bytesValue{Value: make([]byte, messages-4)}),
		"too large":       unary("Echo", &bytesValue{Value: make([]byte, messages-3)}),
		"far too large":   unary("Echo", &bytesValue{Value: make([]byte, 5*messages)}),
		"large answer":    unary("Big", numbered(20<<20)),
		"window's edge":   unary("Big", numbered(65535-5-5)),
		"beyond the edge": unary("Big", numbered(65535-5-4)),
		"gzip":            unary("Big", numbered(100_000), grpc.UseCompressor(gzip.Name)),
		"gzip, empty":     unary("Nothing", &bytesValue{}, grpc.UseCompressor(gzip.Name)),
		"gzip, a bomb":    unary("Echo", &bytesValue{Value: make([]byte, messages)}, grpc.UseCompressor(gzip.Name)),
		"subtype":         unary("Metadata", numbered(1), grpc.CallContentSubtype("proto")),
	}
	for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
		all["fails with "+code.String()] = unary("Fail", numbered(int(code)))
	}
	all["fails with another code"] = unary("Fail", numbered(77))
	for _, path := range []string{"/test.World", "/other.World/Echo", "noslash", "/", "//", "/a/b/c", "/test.World/"} {
		all["path "+path] = func(t *testing.T, s *served, out *strings.Builder) {
			err := s.dial(t).Invoke(within(t), path, numbered(1), new(bytesValue))
			told(out, nil, err, nil, nil)
		}
	}
	all["metadata"] = func(t *testing.T, s *served, out *strings.Builder) {
		ctx := metadata.AppendToOutgoingContext(within(t), "word", "one", "word", "two", "bytes-bin", "\x00\xfe")
		var header, trailer metadata.MD
		m := new(bytesValue)
		err := s.dial(t).Invoke(ctx, "/test.World/Metadata", numbered(1), m, grpc.Header(&header), grpc.Trailer(&trailer))
		told(out, m, err, header, trailer)
	}
	all["deadline"] = func(t *testing.T, s *served, out *strings.Builder) {
		conn, limit := s.dial(t), within(t)
		// On a busy machine, a short deadline can pass before the call reaches its handler.
		for timeout := 50 * time.Millisecond; limit.Err() == nil; timeout *= 2 {
			ctx, cancel := context.WithTimeout(limit, timeout)
			err := conn.Invoke(ctx, "/test.World/Wait", numbered(1), new(bytesValue))
			cancel()
			if len(s.waiting) > 0 {
				<-s.cancelled // with one error or the other: client and server both look at the clock
				fmt.Fprintln(out, status.Code(err))
				return
			}
		}
		t.Error("no call reached its handler")
	}
	all["cancel"] = func(t *testing.T, s *served, out *strings.Builder) {
		ctx, cancel := context.WithCancel(within(t))
		go func() { <-s.waiting; cancel() }()
		err := s.dial(t).Invoke(ctx, "/test.World/Wait", numbered(1), new(bytesValue))
		told(out, nil, err, nil, nil)
		fmt.Fprintln(out, <-s.cancelled)
	}
	all["the client goes away"] = func(t *testing.T, s *served, out *strings.Builder) {
		conn := s.dial(t)
		go func() { <-s.waiting; conn.Close() }()
		_ = conn.Invoke(within(t), "/test.World/Wait", numbered(1), new(bytesValue))
		fmt.Fprintln(out, <-s.cancelled)
	}
	for name, story := range streamStories() {
		all[name] = story
	}
	return all
}

// each reads messages of all sizes up to beyond a stream's window, which come three at a time.
func each(o ...grpc.CallOption) func(*testing.T, *served, *strings.Builder) {
	return func(t *testing.T, s *served, out *strings.Builder) {
		desc := &grpc.StreamDesc{ServerStreams: true}
		st, err := s.dial(t).NewStream(within(t), desc, "/test.World/Each", o...)
		if err != nil {
			t.Fatal(err)
		}
		_ = st.SendMsg(numbered(200_000))
		_ = st.CloseSend()
		for m := new(bytesValue); err == nil; {
			if err = st.RecvMsg(m); err == nil {
				fmt.Fprintf(out, "%.5q and %08x\n", m.Value, crc32.ChecksumIEEE(m.Value))
			}
		}
		fmt.Fprintln(out, err)
	}
}

func streamStories() map[string]func(*testing.T, *served, *strings.Builder) {
	return map[string]func(*testing.T, *served, *strings.Builder){
		"chat": func(t *testing.T, s *served, out *strings.Builder) {
			st := open(within(t), t, s.dial(t), "Chat", true)
			m := new(bytesValue)
			for n := range 50 {
				if err := st.SendMsg(&bytesValue{Value: make([]byte, n*n*20)}); err != nil {
					t.Fatal(err)
				}
				if n%2 == 1 { // two are on their way
					for range 2 {
						told(out, m, st.RecvMsg(m), nil, nil)
					}
				}
			}
			_ = st.CloseSend()
			header, _ := st.Header()
			err := st.RecvMsg(m)
			fmt.Fprintln(out, err == io.EOF)
			told(out, nil, nil, header, st.Trailer())
		},
		"chat, a message too large": func(t *testing.T, s *served, out *strings.Builder) {
			st := open(within(t), t, s.dial(t), "Chat", true)
			_ = st.SendMsg(numbered(1))
			_ = st.SendMsg(&bytesValue{Value: make([]byte, messages)})
			m := new(bytesValue)
			for range 2 {
				told(out, m, st.RecvMsg(m), nil, nil)
			}
		},
		"chat, cancelled": func(t *testing.T, s *served, out *strings.Builder) {
			ctx, cancel := context.WithCancel(within(t))
			st := open(ctx, t, s.dial(t), "Hold", true)
			<-s.waiting
			cancel()
			told(out, nil, st.RecvMsg(new(bytesValue)), nil, nil)
			fmt.Fprintln(out, <-s.cancelled)
		},
		"count": func(t *testing.T, s *served, out *strings.Builder) {
			st := open(within(t), t, s.dial(t), "Count", false)
			_ = st.SendMsg(numbered(1000))
			_ = st.CloseSend()
			n, m := 0, new(bytesValue)
			var err error
			for err == nil {
				if err = st.RecvMsg(m); err == nil {
					n += len(m.Value)
				}
			}
			header, _ := st.Header()
			fmt.Fprintln(out, n, err == io.EOF)
			told(out, nil, nil, header, st.Trailer())
		},
		"count, gzip": func(t *testing.T, s *served, out *strings.Builder) {
			st, err := s.dial(t).NewStream(within(t), &grpc.StreamDesc{ServerStreams: true}, "/test.World/Count",
				grpc.UseCompressor(gzip.Name))
			if err != nil {
				t.Fatal(err)
			}
			_ = st.SendMsg(numbered(20))
			_ = st.CloseSend()
			n, m := 0, new(bytesValue)
			for err == nil {
				if err = st.RecvMsg(m); err == nil {
					n += len(m.Value)
				}
			}
			fmt.Fprintln(out, n, err == io.EOF)
		},
		"each":       each(),
		"each, gzip": each(grpc.UseCompressor(gzip.Name)),
		"count, without a request": func(t *testing.T, s *served, out *strings.Builder) {
			st := open(within(t), t, s.dial(t), "Count", true)
			_ = st.CloseSend()
			told(out, nil, st.RecvMsg(new(bytesValue)), nil, nil)
		},
		"count, with two requests": func(t *testing.T, s *served, out *strings.Builder) {
			st := open(within(t), t, s.dial(t), "Count", true)
			_ = st.SendMsg(numbered(1))
			_ = st.SendMsg(numbered(1))
			_ = st.CloseSend()
			told(out, nil, st.RecvMsg(new(bytesValue)), nil, nil)
		},
	}
}

// The two servers cannot be told apart by what grpc-go's client sees.
func TestSameAsGRPC(t *testing.T) {
	for name, story := range stories() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var got, want strings.Builder
			story(t, native(t), &got)
			story(t, reference(t), &want)
			if got.String() != want.String() {
				t.Errorf("%sgrpc-go: %s", got.String(), want.String())
			}
		})
	}
}

// rawStories are requests that grpc-go's client does not make: their headers, and their data.
func rawStories() map[string]func(*raw) {
	with := func(data []byte, pairs ...string) func(*raw) {
		return func(r *raw) {
			r.open(1, "Echo", false, pairs...)
			r.must(r.WriteData(1, true, data))
		}
	}
	bare := func(pairs ...string) func(*raw) {
		return func(r *raw) {
			r.open(1, "", false, append([]string{"", ""}, pairs...)...)
			r.must(r.WriteData(1, true, hello()))
		}
	}
	usual := []string{":method", "POST", ":scheme", "http", ":path", "/test.World/Echo"}
	return map[string]func(*raw){
		"echo":                     with(hello()),
		"a type with a suffix":     bare(append(usual, ":authority", "h", "content-type", "application/grpc+x")...),
		"a type with a semicolon":  bare(append(usual, ":authority", "h", "content-type", "application/grpc;x")...),
		"another type":             bare(append(usual, ":authority", "h", "content-type", "application/json")...),
		"a type that begins alike": bare(append(usual, ":authority", "h", "content-type", "application/grpcx")...),
		"no type":                  bare(append(usual, ":authority", "h")...),
		"GET": bare(":method", "GET", ":scheme", "http", ":path", "/x", ":authority", "h",
			"content-type", "application/grpc"),
		"neither authority nor host": bare(append(usual, "content-type", "application/grpc")...),
		"only a host":                bare(append(usual, "content-type", "application/grpc", "host", "h")...),
		"two hosts":                  bare(append(usual, "content-type", "application/grpc", "host", "h", "host", "i")...),
		"a timeout without a unit":   with(hello(), "grpc-timeout", "12"),
		"a timeout of a letter":      with(hello(), "grpc-timeout", "S"),
		"a long timeout":             with(hello(), "grpc-timeout", "123456789S"),
		"a timeout of letters":       with(hello(), "grpc-timeout", "xS"),
		"a timeout of 0":             with(hello(), "grpc-timeout", "0S"),
		"the longest timeout":        with(hello(), "grpc-timeout", "99999999H"),
		"bytes that are not base64":  with(hello(), "x-bin", "!!"),
		"bytes with padding":         with(hello(), "x-bin", "AA=="),
		"an unknown encoding":        with(hello(), "grpc-encoding", "snappy"),
		"identity":                   with(hello(), "grpc-encoding", "identity"),
		"compressed, no encoding":    with(envelope(1, []byte("x"))),
		"compressed, identity":       with(envelope(1, []byte("x")), "grpc-encoding", "identity"),
		"compressed, garbage":        with(envelope(1, []byte("x")), "grpc-encoding", "gzip"),
		"compressed, cut": with(envelope(1, []byte("\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff")),
			"grpc-encoding", "gzip"),
		"a flag of 2":        with(envelope(2, []byte("x"))),
		"an announced giant": with(binaryPrefix(1 << 31)),
		"byte by byte": func(r *raw) {
			r.open(1, "Echo", false)
			for _, b := range hello() {
				r.must(r.WriteData(1, false, []byte{b}))
			}
			r.must(r.WriteData(1, true, nil))
		},
	}
}

func binaryPrefix(n uint32) []byte {
	return []byte{0, byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)}
}

// answer is what comes for call 1, in words: the header fields sorted, the data, and how it ends.
func (r *raw) answer() string {
	r.t.Helper()
	var out strings.Builder
	var data []byte
	for {
		switch f := r.next().(type) {
		case nil:
			return out.String() + "closed"
		case *http2.GoAwayFrame:
			return out.String() + f.ErrCode.String()
		case *http2.RSTStreamFrame:
			return out.String() + "RST " + f.ErrCode.String()
		case *http2.DataFrame:
			data = append(data, f.Data()...)
		case *http2.HeadersFrame:
			var fields []string
			for _, h := range r.decode(f) {
				if h.Name == "grpc-message" && h.Value == "" {
					continue // left out by this package
				}
				fields = append(fields, h.Name+": "+h.Value)
			}
			slices.Sort(fields)
			fmt.Fprintf(&out, "%s\n", strings.Join(fields, ", "))
			if f.StreamEnded() {
				fmt.Fprintf(&out, "%q", bytes.TrimSpace(data))
				return out.String()
			}
		}
	}
}

// Nor by what it answers to other clients.
func TestSameAsGRPCInFrames(t *testing.T) {
	for name, send := range rawStories() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			answers := make([]string, 0, 2)
			for _, s := range []*served{native(t), reference(t)} {
				r := s.connect(t)
				send(r)
				answers = append(answers, r.answer())
			}
			if answers[0] != answers[1] {
				t.Errorf("%s\ngrpc-go: %s", answers[0], answers[1])
			}
		})
	}
}

// etcd's grpc-go is older than the reference, which ends all of these calls with Internal and other texts.
func TestUnaryCallWithoutOneValidMessageEndsAsInEtcd(t *testing.T) {
	for name, c := range map[string]struct {
		data []byte
		want string
	}{
		"no message":    {nil, `message: EOF, grpc-status: 2\n`},
		"a cut prefix":  {hello()[:3], `message: EOF, grpc-status: 2\n`},
		"a cut message": {hello()[:9], `message: unexpected EOF, grpc-status: 2\n`},
		"two messages":  {append(hello(), hello()...), `grpc-status: 0\n"[^h]*hello"$`},
		"not protobuf":  {envelope(0, []byte("\x0a\xff")), `grpc: error unmarshalling request: .*, grpc-status: 13\n`},
	} {
		r := native(t).connect(t)
		r.open(1, "Echo", false)
		r.must(r.WriteData(1, true, c.data))
		if got := r.answer(); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
