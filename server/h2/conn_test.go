package h2_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"sluice/server/h2"
	"sluice/tests/testkit/longtest"
)

// What SETTINGS announce: the limit of calls where there is one, the window, the limit of headers.
func TestAnnouncedSettings(t *testing.T) {
	for _, limit := range []uint32{0, 5} {
		r := native(t, limited(limit)).connect(t)
		f, err := r.ReadFrame()
		r.must(err)
		st, ok := f.(*http2.SettingsFrame)
		if !ok || st.IsAck() {
			t.Fatalf("the first frame is %v", f)
		}
		if n, told := st.Value(http2.SettingMaxConcurrentStreams); n != limit || told != (limit > 0) {
			t.Errorf("limit %d: announced %d, %v", limit, n, told)
		}
		if n, _ := st.Value(http2.SettingInitialWindowSize); n != 256<<10 {
			t.Errorf("window %d", n)
		}
		if n, _ := st.Value(http2.SettingMaxHeaderListSize); n != 1<<20 {
			t.Errorf("header list %d", n)
		}
	}
}

// read takes data of a call until n bytes of it are there.
func (r *raw) read(id uint32, n int) []byte {
	r.t.Helper()
	var got []byte
	for len(got) < n {
		switch f := r.next().(type) {
		case nil:
			r.t.Fatalf("closed after %d of %d bytes", len(got), n)
		case *http2.DataFrame:
			if f.StreamID == id {
				got = append(got, f.Data()...)
			}
		case *http2.HeadersFrame:
			r.decode(f)
		case *http2.RSTStreamFrame, *http2.GoAwayFrame:
			r.t.Fatalf("%v after %d of %d bytes", f, len(got), n)
		}
	}
	return got
}

// quiet fails if anything but an answer to a ping comes.
func (r *raw) quiet() {
	r.t.Helper()
	r.must(r.WritePing(false, [8]byte{1}))
	if f, ok := r.next().(*http2.PingFrame); !ok || !f.IsAck() {
		r.t.Fatalf("unexpected %v", f)
	}
}

// big asks for an answer of n bytes.
func (r *raw) big(id uint32, n int) {
	r.t.Helper()
	r.open(id, "Big", false)
	m := append([]byte{0x0a, 4}, binary.BigEndian.AppendUint32(nil, uint32(n))...)
	r.must(r.WriteData(id, true, envelope(0, m)))
}

// Data goes as far as the client's windows, of the call and of the connection, and their changes let it. A call
// that waits for its window holds up no other.
func TestFlowControl(t *testing.T) {
	r := native(t).connect(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 10_000})
	r.big(1, 100_000)
	r.read(1, 10_000)
	r.quiet()
	r.must(r.WriteWindowUpdate(1, 1))
	r.read(1, 1)
	r.quiet()
	r.open(3, "Echo", false) // another call is served
	r.must(r.WriteData(3, true, hello()))
	if got := r.outcome(3); got != "status 0" {
		t.Fatal(got)
	}
	r.must(r.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 5_000})) // 1 is 5,000 below 0 now
	r.quietAfterAck()
	r.must(r.WriteWindowUpdate(1, 5_000))
	r.quiet()
	r.must(r.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20}))
	left := 65535 - 10_001 - len(hello())
	r.read(1, left) // all that the connection's window has
	r.quiet()
	r.must(r.WriteWindowUpdate(0, 1<<20))
	prefix := 5 + 4 // of the message, and of its field
	r.read(1, 100_000+prefix-10_001-left)
	if got := r.outcome(1); got != "status 0" {
		t.Error(got)
	}
}

// quietAfterAck is quiet, past the acknowledgement of settings.
func (r *raw) quietAfterAck() {
	r.t.Helper()
	for {
		f, err := r.ReadFrame()
		r.must(err)
		if st, ok := f.(*http2.SettingsFrame); ok && st.IsAck() {
			break
		}
	}
	r.quiet()
}

// Frames are as large as the client wants them, up to a bound.
func TestFrameSize(t *testing.T) {
	for _, c := range []struct{ wants, gets int }{{16384, 16384}, {20_000, 20_000}, {1 << 20, 64 << 10}} {
		r := native(t).connect(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20},
			http2.Setting{ID: http2.SettingMaxFrameSize, Val: uint32(c.wants)})
		r.SetMaxReadFrameSize(1<<24 - 1)
		r.must(r.WriteWindowUpdate(0, 1<<20))
		r.big(1, 500_000)
		most := 0
		for n := 0; n < 500_000; {
			switch f := r.next().(type) {
			case nil:
				t.Fatal("closed")
			case *http2.DataFrame:
				n += len(f.Data())
				most = max(most, len(f.Data()))
			case *http2.HeadersFrame:
				r.decode(f)
			}
		}
		if most != c.gets {
			t.Errorf("a client that takes %d gets frames of %d bytes, want %d", c.wants, most, c.gets)
		}
	}
}

// A client's header table may be smaller than the default at any time: the next block says so first, and the
// blocks after it are read without a table.
func TestHeaderTableSize(t *testing.T) {
	for _, late := range []bool{false, true} {
		s := native(t)
		r := s.connect(t)
		echo := func(id uint32) {
			r.open(id, "Echo", false)
			r.must(r.WriteData(id, true, hello()))
			if got := r.outcome(id); got != "status 0" {
				t.Fatal(got)
			}
		}
		if late {
			echo(1)
			echo(3)
		}
		r.must(r.WriteSettings(http2.Setting{ID: http2.SettingHeaderTableSize, Val: 0}))
		r.dec.SetAllowedMaxDynamicTableSize(0)
		r.dec.SetMaxDynamicTableSize(0)
		echo(5)
		echo(7)
	}
}

// Headers that are larger than a frame come in several, and those that are larger than the client takes cost the
// call.
func TestLargeHeaders(t *testing.T) {
	s := native(t)
	ctx := metadata.AppendToOutgoingContext(within(t), "word", string(bytes.Repeat([]byte("w"), 100_000)))
	var header metadata.MD
	err := s.dial(t).Invoke(ctx, "/test.World/Metadata", numbered(1), new(bytesValue), grpc.Header(&header))
	if err != nil || len(header["x-word"]) != 1 || len(header["x-word"][0]) != 100_000 {
		t.Errorf("%d values, %v", len(header["x-word"]), err)
	}
	small := s.dial(t, grpc.WithMaxHeaderListSize(1000))
	err = small.Invoke(ctx, "/test.World/Metadata", numbered(1), new(bytesValue))
	if status.Code(err) != codes.Internal {
		t.Error(err)
	}
	if _, err := call(t, small, "Echo", numbered(1)); err != nil {
		t.Error(err)
	}
}

// A handler that sends waits for its client's window, and goes on, or ends with the call.
func TestSendWaits(t *testing.T) {
	s := native(t)
	ask := func(r *raw) {
		r.open(1, "Count", false)
		r.must(r.WriteData(1, true, envelope(0, []byte{0x0a, 4, 0, 0, 0x27, 0x10}))) // 10,000 messages
	}
	r := s.connect(t)
	ask(r)
	r.read(1, 65535)
	r.quiet()
	r.must(r.WriteRSTStream(1, http2.ErrCodeCancel))
	if cause := <-s.cancelled; cause != "rpc error: code = Canceled desc = context canceled" {
		t.Error(cause)
	}
	r = s.connect(t)
	ask(r)
	r.read(1, 65535)
	r.conn.Close()
	<-s.cancelled
}

// TestInterrupt: a handler that is interrupted while it waits for a message receives no more, and still answers.
func TestInterrupt(t *testing.T) {
	s := native(t)
	st := open(within(t), t, s.dial(t), "Interrupted", true)
	m := numbered(7)
	if err := st.SendMsg(m); err != nil {
		t.Fatal(err)
	}
	got := new(bytesValue)
	if err := st.RecvMsg(got); err != nil || number(got) != 7 {
		t.Fatalf("answer %v, %v", got, err)
	}
	if err := st.RecvMsg(got); err != io.EOF {
		t.Errorf("ended with %v, want a good end", err)
	}
}

// A deadline ends a call: the handler by its context, the client by a reset.
func TestDeadline(t *testing.T) {
	s := native(t)
	r := s.connect(t)
	r.open(1, "Hold", false, "grpc-timeout", "20m")
	if got := r.outcome(1); got != "RST CANCEL" {
		t.Error(got)
	}
	if cause := <-s.cancelled; cause != context.DeadlineExceeded.Error() {
		t.Error(cause)
	}
	r.open(3, "Echo", false, "grpc-timeout", "20m") // whose message never ends
	r.must(r.WriteData(3, false, hello()[:9]))
	if got := r.outcome(3); got != "RST CANCEL" {
		t.Error(got)
	}
	// Settled calls use one timer again and again.
	for id := uint32(5); id < 500; id += 2 {
		r.open(id, "Settled", false, "grpc-timeout", "5S")
		r.must(r.WriteData(id, true, hello()))
		if got := r.outcome(id); got != "status 0" {
			t.Fatal(got)
		}
	}
}

// A client that opens calls and resets them at once (CVE-2023-44487) is not read any further while too many of
// their handlers still run.
func TestRapidReset(t *testing.T) {
	s := native(t)
	r := s.connect(t)
	var out bytes.Buffer
	fr := http2.NewFramer(&out, nil)
	const calls = 700
	for id := uint32(1); id < 2*calls; id += 2 {
		r.must(fr.WriteHeaders(http2.HeadersFrameParam{
			StreamID: id, BlockFragment: r.fields("Hold"), EndHeaders: true,
		}))
		r.must(fr.WriteRSTStream(id, http2.ErrCodeCancel))
	}
	r.write(out.Bytes())
	for range calls { // all end, so that in the end all is read
		<-s.cancelled
	}
	r.quietAtLast()
}

func (r *raw) quietAtLast() {
	r.t.Helper()
	r.must(r.WritePing(false, [8]byte{9}))
	for {
		switch f := r.next().(type) {
		case nil:
			r.t.Fatal("closed")
		case *http2.PingFrame:
			if f.Data == [8]byte{9} {
				return
			}
		}
	}
}

// A client that sends without reading is not read any further, and nothing is lost when it reads at last.
func TestClientThatDoesNotRead(t *testing.T) {
	s := native(t, func(c *h2.Config) { c.KeepAlive.ClientMinTime, c.KeepAlive.WithoutCalls = 1, true })
	r := s.connect(t)
	var out bytes.Buffer
	fr := http2.NewFramer(&out, nil)
	pings := longtest.Pick(100_000, 200_000) // at 17 bytes each, the acks exceed the output buffer
	for n := range pings {
		r.must(fr.WritePing(false, [8]byte(binary.BigEndian.AppendUint64(nil, uint64(n)))))
	}
	var writing sync.WaitGroup
	writing.Go(func() { _, _ = r.conn.Write(out.Bytes()) })
	defer writing.Wait()
	for n := range pings {
		f, ok := r.next().(*http2.PingFrame)
		if !ok || binary.BigEndian.Uint64(f.Data[:]) != uint64(n) {
			t.Fatalf("frame %d is %v", n, f)
		}
	}
}

// Pings that come too early cost the connection, but not those that follow what the server sent.
func TestPingPolicy(t *testing.T) {
	r := native(t).connect(t)
	for range 4 {
		r.must(r.WritePing(false, [8]byte{}))
	}
	for {
		f := r.next()
		if g, ok := f.(*http2.GoAwayFrame); ok {
			if g.ErrCode != http2.ErrCodeEnhanceYourCalm || string(g.DebugData()) != "too_many_pings" {
				t.Errorf("%v %q", g.ErrCode, g.DebugData())
			}
			break
		}
		if f == nil {
			t.Fatal("closed without a word")
		}
	}
	r = native(t).connect(t)
	for id := uint32(1); id < 30; id += 2 {
		r.open(id, "Echo", false)
		r.must(r.WriteData(id, true, hello()))
		if got := r.outcome(id); got != "status 0" {
			t.Fatal(got)
		}
		r.quiet()
	}
}

// A call that is given up from outside is reset by itself; one whose client reads nothing any more takes its
// connection along.
func TestResetFromOutside(t *testing.T) {
	calls := make(chan h2.Call, 1)
	s := native(t, func(c *h2.Config) {
		c.Stream = func(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, h grpc.StreamHandler) error {
			c, _ := h2.CallOf(metadata.NewIncomingContext(ss.Context(), nil))
			calls <- c
			return h(srv, ss)
		}
	})
	r := s.connect(t)
	r.open(1, "Hold", false)
	c := <-calls
	<-s.waiting
	if c.Reset() {
		t.Error("the connection was closed")
	}
	if got := r.outcome(1); got != "RST ENHANCE_YOUR_CALM" {
		t.Error(got)
	}
	<-s.cancelled
	if c.Reset() {
		t.Error("the connection was closed for a call that is over")
	}
	r.must(r.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30}))
	r.must(r.WriteWindowUpdate(0, 1<<30))
	// What a call is just writing may still find a place in a buffer on the way; then the next call finds less.
	deadline := time.Now().Add(patience)
	for id, closed := uint32(3), false; !closed; id += 2 {
		r.open(id, "Count", false)
		r.must(r.WriteData(id, true, envelope(0, []byte{0x0a, 4, 0, 1, 0, 0})))
		c = <-calls
		for ; !c.Stuck(); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("65,536 messages found a place")
			}
		}
		closed = c.Reset()
		<-s.cancelled
	}
}

// Many clients at once, with calls of all kinds that are cut short at random; nothing is mixed up and all buffers
// come back.
func TestManyClients(t *testing.T) {
	s := native(t)
	var clients sync.WaitGroup
	for n := range 8 {
		conn := s.dial(t)
		clients.Go(func() {
			g := rand.New(rand.NewPCG(1, uint64(n)))
			for k := range longtest.Pick(60, 300) {
				if err := oneOf(t, conn, g); err != nil {
					t.Errorf("client %d, call %d: %v", n, k, err)
					return
				}
			}
		})
	}
	clients.Wait()
}

func oneOf(t *testing.T, conn *grpc.ClientConn, g *rand.Rand) error {
	ctx, cancel := within(t), func() {}
	cut := g.IntN(3) == 0
	if cut {
		ctx, cancel = context.WithTimeout(ctx, time.Duration(g.IntN(2000))*time.Microsecond)
	}
	defer cancel()
	m := &bytesValue{Value: make([]byte, g.IntN(1<<g.IntN(19)))}
	for i := range m.Value {
		m.Value[i] = byte(g.Uint32())
	}
	var err error
	got := new(bytesValue)
	switch g.IntN(4) {
	case 0:
		err = conn.Invoke(ctx, "/test.World/Echo", m, got)
	case 1:
		err = conn.Invoke(ctx, "/test.World/Settled", m, got)
	case 2:
		n := g.IntN(300_000)
		if err = conn.Invoke(ctx, "/test.World/Big", numbered(n), got); err == nil {
			got, m = numbered(len(got.Value)), numbered(n)
		}
	default:
		var st grpc.ClientStream
		desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}
		st, err = conn.NewStream(ctx, desc, "/test.World/Chat")
		for k := 0; k < 3 && err == nil; k++ {
			if err = st.SendMsg(m); err == nil {
				err = st.RecvMsg(got)
			}
		}
		if err == nil {
			err = st.CloseSend()
		}
		if err == nil && st.RecvMsg(new(bytesValue)) == nil {
			return fmt.Errorf("an answer too many")
		}
	}
	if err != nil {
		if cut {
			return nil
		}
		return err
	}
	if !bytes.Equal(got.Value, m.Value) {
		return fmt.Errorf("%d bytes came back for %d", len(got.Value), len(m.Value))
	}
	return nil
}

// A client with grpc's keepalive lives on a server that allows it.
func TestClientKeepAlive(t *testing.T) {
	s := native(t, func(c *h2.Config) { c.KeepAlive.ClientMinTime = 5 * time.Second })
	conn := s.dial(t, grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: time.Second}))
	if _, err := call(t, conn, "Echo", numbered(1)); err != nil {
		t.Error(err)
	}
}
