package h2_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/gzip"
	_ "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"sluice/server/h2"
	"sluice/server/rpc/response"
	"sluice/tests/testkit/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	patience = wait.Limit
	messages = 1 << 20 // of the tests' servers, in bytes
)

func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}

type bytesValue = wrapperspb.BytesValue

// world is the service of the tests.
type world struct {
	cancelled chan string   // the cause of each handler's end that waited for it
	waiting   chan struct{} // a handler waits
}

func newWorld() *world {
	return &world{cancelled: make(chan string, 1000), waiting: make(chan struct{}, 1000)}
}

// wait holds a handler until its call is over.
func (w *world) wait(ctx context.Context) error {
	w.waiting <- struct{}{}
	<-ctx.Done()
	w.cancelled <- ctx.Err().Error()
	return ctx.Err()
}

// number is the request's bytes as a number. It is 0 for any other length, which the fuzzer sends.
func number(m *bytesValue) int {
	if len(m.Value) != 4 {
		return 0
	}
	return int(binary.BigEndian.Uint32(m.Value))
}

func numbered(n int) *bytesValue {
	return &bytesValue{Value: binary.BigEndian.AppendUint32(nil, uint32(n))}
}

func (w *world) unary(ctx context.Context, name string, m *bytesValue) (*bytesValue, error) {
	switch name {
	case "Echo", "Settled":
		return m, nil
	case "Nothing":
		return nil, nil
	case "Big": // as many bytes as asked for
		return &bytesValue{Value: bytes.Repeat([]byte("x"), number(m))}, nil
	case "Fail": // with the code asked for, and all that can go with it
		st, err := status.New(codes.Code(number(m)), "50% of Ünïcode\n").
			WithDetails(wrapperspb.String("because"))
		if err != nil {
			return nil, err
		}
		return nil, st.Err()
	case "Plain":
		return nil, errors.New("plain\xff\xfe and 100%")
	case "Wait":
		return nil, w.wait(ctx)
	case "Metadata": // sends back what came
		in, _ := metadata.FromIncomingContext(ctx)
		out := metadata.Pairs("seen-peer", "yes")
		if p, ok := peer.FromContext(ctx); !ok || p.Addr == nil {
			out.Set("seen-peer", "no")
		}
		for _, k := range []string{"word", "bytes-bin", ":authority", "content-type", "user-agent", "te", "grpc-timeout"} {
			if v := in[k]; len(v) > 0 {
				out["x-"+string(bytes.TrimLeft([]byte(k), ":"))] = v
			}
		}
		if first, ok := h2.Incoming(ctx, "word"); ok {
			out.Set("first", first)
		}
		if err := grpc.SetHeader(ctx, out); err != nil {
			return nil, err
		}
		if err := grpc.SendHeader(ctx, metadata.Pairs("sent", "1")); err != nil {
			return nil, err
		}
		if err := grpc.SetHeader(ctx, out); err == nil {
			return nil, errors.New("header after the header")
		}
		method, _ := grpc.Method(ctx)
		return m, grpc.SetTrailer(ctx, metadata.Pairs("trailer", "t", "method", method, "raw-bin", "\x00\xff"))
	}
	panic(name)
}

func (w *world) stream(name string, ss grpc.ServerStream) error {
	m := new(bytesValue)
	switch name {
	case "Chat": // echoes
		for {
			if err := ss.RecvMsg(m); err != nil {
				if err == io.EOF {
					ss.SetTrailer(metadata.Pairs("said", "bye"))
					return nil
				}
				return err
			}
			if err := ss.SendMsg(m); err != nil {
				return err
			}
		}
	case "Count": // as many messages as asked for, of 10,000 bytes
		if err := ss.RecvMsg(m); err != nil {
			return err
		}
		if err := ss.SetHeader(metadata.Pairs("counting", "yes")); err != nil {
			return err
		}
		for range number(m) {
			if err := ss.SendMsg(&bytesValue{Value: make([]byte, 10_000)}); err != nil {
				w.cancelled <- err.Error()
				return err
			}
		}
		return nil
	case "Each": // messages of many sizes, several of each that differ in four bytes
		if err := ss.RecvMsg(m); err != nil {
			return err
		}
		for size := 0; size < number(m); size += 1 + size/2 {
			parts := [][]byte{[]byte("one_"), []byte("two_"), []byte("six_")}
			if err := sendEach(ss, parts, bytes.Repeat([]byte{byte(size)}, size)); err != nil {
				return err
			}
		}
		return nil
	case "Interrupted": // by itself, while it waits for a second message; then it goes on
		if err := ss.RecvMsg(m); err != nil {
			return err
		}
		time.AfterFunc(time.Millisecond, ss.(interface{ Interrupt() }).Interrupt)
		for range 2 {
			if err := ss.RecvMsg(m); status.Code(err) != codes.Canceled {
				return fmt.Errorf("received %v, %w", m, err)
			}
		}
		return ss.SendMsg(m)
	case "Hold":
		if err := ss.SendHeader(nil); err != nil {
			w.cancelled <- err.Error()
			return err
		}
		return w.wait(ss.Context())
	}
	panic(name)
}

// sendEach sends a message for each part, with the same end: in the way of this package's streams where they are.
func sendEach(ss grpc.ServerStream, parts [][]byte, last []byte) error {
	held, native := ss.(interface {
		SendHeldEach(first []byte, parts [][]byte, last []byte) error
		Flush()
	})
	if native {
		first := binary.AppendUvarint([]byte{0x0a}, uint64(len(parts[0])+len(last)))
		defer held.Flush()
		return held.SendHeldEach(first, parts, last)
	}
	for _, p := range parts {
		if err := ss.SendMsg(&bytesValue{Value: append(p, last...)}); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) desc() *grpc.ServiceDesc {
	d := &grpc.ServiceDesc{ServiceName: "test.World", HandlerType: (*any)(nil)}
	for _, name := range []string{"Echo", "Settled", "Nothing", "Big", "Fail", "Plain", "Wait", "Metadata"} {
		handler := func(
			_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor,
		) (any, error) {
			m := new(bytesValue)
			if err := decode(m); err != nil {
				return nil, err
			}
			call := func(ctx context.Context, m any) (any, error) {
				r, err := w.unary(ctx, name, m.(*bytesValue))
				if r == nil {
					return nil, err
				}
				return r, err
			}
			if intercept == nil {
				return call(ctx, m)
			}
			return intercept(ctx, m, &grpc.UnaryServerInfo{FullMethod: "/test.World/" + name}, call)
		}
		d.Methods = append(d.Methods, grpc.MethodDesc{MethodName: name, Handler: handler})
	}
	for _, s := range []grpc.StreamDesc{
		{StreamName: "Chat", ServerStreams: true, ClientStreams: true},
		{StreamName: "Count", ServerStreams: true},
		{StreamName: "Each", ServerStreams: true},
		{StreamName: "Hold", ServerStreams: true, ClientStreams: true},
		{StreamName: "Interrupted", ServerStreams: true, ClientStreams: true},
	} {
		s.Handler = func(_ any, ss grpc.ServerStream) error { return w.stream(s.StreamName, ss) }
		d.Streams = append(d.Streams, s)
	}
	return d
}

// served is a server of the tests' service.
type served struct {
	*world
	address string
	native  *h2.Server   // or
	grpc    *grpc.Server // the server that it is compared with
}

// native serves the tests' service by this package. All buffers must have come back in the end.
func native(t testing.TB, options ...func(*h2.Config)) *served {
	t.Helper()
	return nativeWeb(t, nil, options...)
}

// nativeWeb is native with a handler of what is not gRPC.
func nativeWeb(t testing.TB, web http.Handler, options ...func(*h2.Config)) *served {
	t.Helper()
	pool := response.NewPoisonPool()
	cfg := h2.Config{
		Codec: encoding.GetCodecV2("proto"), Buffers: pool, MessageBytesMax: messages, Handshake: patience,
		WorkersIdle: 4, Settled: []string{"/test.World/Settled"},
	}
	for _, o := range options {
		o(&cfg)
	}
	s := &served{world: newWorld(), native: h2.New(cfg)}
	s.native.RegisterService(s.desc(), nil)
	s.address = accepting(t, s.native.Stop, func(c net.Conn) {
		s.native.Serve(h2.Conn{Conn: c, Plain: c, Peer: peer.Peer{Addr: c.RemoteAddr()}, Web: web})
	}, func() {
		for deadline := time.Now().Add(patience); pool.Out() != 0; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Errorf("%d buffers are not back", pool.Out())
				break
			}
		}
	})
	return s
}

// accepting has each connection of a new address served until the test ends: then all are stopped, and waited for.
func accepting(t testing.TB, stop func(), serve func(net.Conn), stopped func()) (address string) {
	t.Helper()
	l := listen(t)
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			serving.Go(func() { serve(c) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		stop()
		serving.Wait()
		stopped()
	})
	return l.Addr().String()
}

// reference serves it by grpc-go.
func reference(t testing.TB) *served {
	t.Helper()
	s := &served{world: newWorld(), grpc: grpc.NewServer(
		grpc.MaxRecvMsgSize(messages), grpc.MaxSendMsgSize(math.MaxInt32),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Minute}),
	)}
	s.grpc.RegisterService(s.desc(), nil)
	l := listen(t)
	s.address = l.Addr().String()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.grpc.Serve(l)
	}()
	t.Cleanup(func() {
		s.grpc.Stop()
		<-done
	})
	return s
}

func listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func (s *served) dial(t testing.TB, options ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	c, err := grpc.NewClient("passthrough:///"+s.address, append([]grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
	}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// call makes a unary call.
func call(t testing.TB, c *grpc.ClientConn, name string, m *bytesValue, o ...grpc.CallOption) (*bytesValue, error) {
	t.Helper()
	out := new(bytesValue)
	err := c.Invoke(within(t), "/test.World/"+name, m, out, o...)
	return out, err
}

func open(ctx context.Context, t testing.TB, c *grpc.ClientConn, name string, bidi bool) grpc.ClientStream {
	t.Helper()
	st, err := c.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: bidi}, "/test.World/"+name)
	if err != nil {
		t.Fatal(err)
	}
	return st
}

// raw is a client that speaks in frames.
type raw struct {
	*http2.Framer
	t     testing.TB
	conn  net.Conn
	block bytes.Buffer
	enc   *hpack.Encoder
	dec   *hpack.Decoder
}

// connect makes a connection and exchanges settings.
func (s *served) connect(t testing.TB, settings ...http2.Setting) *raw {
	t.Helper()
	r := s.silent(t)
	r.write([]byte(http2.ClientPreface))
	r.must(r.WriteSettings(settings...))
	return r
}

// silent makes a connection that has said nothing.
func (s *served) silent(t testing.TB) *raw {
	t.Helper()
	c, err := net.Dial("tcp", s.address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	r := &raw{Framer: http2.NewFramer(c, c), t: t, conn: c}
	r.AllowIllegalWrites, r.AllowIllegalReads = true, true
	r.enc = hpack.NewEncoder(&r.block)
	r.dec = hpack.NewDecoder(4096, nil)
	r.must(c.SetDeadline(time.Now().Add(patience)))
	return r
}

func (r *raw) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *raw) write(b []byte) {
	r.t.Helper()
	_, err := r.conn.Write(b)
	r.must(err)
}

// fields encodes a header block: pairs of names and values. The usual ones of a call stand in front unless the
// first name is empty.
func (r *raw) fields(path string, pairs ...string) []byte {
	r.block.Reset()
	usual := []string{
		":method", "POST", ":scheme", "http", ":path", "/test.World/" + path, ":authority", "h",
		"content-type", "application/grpc", "te", "trailers",
	}
	if len(pairs) > 0 && pairs[0] == "" {
		usual, pairs = nil, pairs[2:]
	}
	pairs = append(usual, pairs...)
	for i := 0; i < len(pairs); i += 2 {
		_ = r.enc.WriteField(hpack.HeaderField{Name: pairs[i], Value: pairs[i+1]})
	}
	return bytes.Clone(r.block.Bytes())
}

// open sends the headers of a call.
func (r *raw) open(id uint32, path string, end bool, pairs ...string) {
	r.t.Helper()
	r.must(r.WriteHeaders(http2.HeadersFrameParam{
		StreamID: id, BlockFragment: r.fields(path, pairs...), EndHeaders: true, EndStream: end,
	}))
}

// envelope is a message with its prefix.
func envelope(flag byte, m []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{flag}, uint32(len(m))), m...)
}

// hello is the message of a BytesValue that says hello.
func hello() []byte { return envelope(0, []byte("\x0a\x05hello")) }

// next returns the next frame that is no SETTINGS, WINDOW_UPDATE or PING that comes by itself. A connection that
// is closed returns nil.
func (r *raw) next() http2.Frame {
	r.t.Helper()
	for {
		f, err := r.ReadFrame()
		if err != nil {
			return nil
		}
		switch f := f.(type) {
		case *http2.SettingsFrame:
			if !f.IsAck() {
				r.must(r.WriteSettingsAck())
			}
			continue
		case *http2.WindowUpdateFrame:
			continue
		case *http2.PingFrame:
			if !f.IsAck() {
				continue
			}
		}
		return f
	}
}

// decode returns the fields of a header block in order.
func (r *raw) decode(f *http2.HeadersFrame) (out []hpack.HeaderField) {
	r.t.Helper()
	out, err := r.dec.DecodeFull(f.HeaderBlockFragment())
	r.must(err)
	return out
}
