package h2_test

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/encoding"

	"sluice/server/h2"
	"sluice/server/rpc/response"
)

// Whatever a client sends, the server neither panics nor hangs nor keeps a buffer, and all that it says is made of
// whole frames.
func FuzzConnection(f *testing.F) {
	for _, seed := range seeds() {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, says []byte) {
		pool := response.NewPoisonPool()
		s := h2.New(h2.Config{
			Codec: encoding.GetCodecV2("proto"), Buffers: pool, MessageBytesMax: 1 << 16, StreamsMax: 100,
			Settled: []string{"/test.World/Settled"},
		})
		s.RegisterService(newWorld().desc(), nil)
		near, far := net.Pipe()
		served := make(chan struct{})
		go func() {
			defer close(served)
			s.Serve(h2.Conn{Conn: far})
		}()
		whole := make(chan error, 1)
		go func() { whole <- wholeFrames(near) }()
		for _, b := range [][]byte{[]byte(http2.ClientPreface), {0, 0, 0, 4, 0, 0, 0, 0, 0}, says} {
			if _, err := near.Write(b); err != nil {
				break
			}
		}
		near.Close()
		<-served
		if err := <-whole; err != nil {
			t.Error(err)
		}
		s.Stop()
		for deadline := time.Now().Add(patience); pool.Out() != 0; time.Sleep(100 * time.Microsecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%d buffers are not back", pool.Out())
			}
		}
	})
}

// wholeFrames reads to the end, and returns what is wrong with what it has read.
func wholeFrames(c net.Conn) error {
	var all bytes.Buffer
	_, _ = io.Copy(&all, c)
	fr := http2.NewFramer(io.Discard, &all)
	fr.SetMaxReadFrameSize(1<<24 - 1)
	for {
		_, err := fr.ReadFrame()
		switch err {
		case nil:
		case io.EOF, io.ErrUnexpectedEOF: // the end may be inside a frame: the client closes when it likes
			return nil
		default:
			return err
		}
	}
}

// seeds are connections that mean something.
func seeds() [][]byte {
	var out [][]byte
	seed := func(send func(*raw)) {
		var b bytes.Buffer
		r := &raw{Framer: http2.NewFramer(&b, nil)}
		r.AllowIllegalWrites = true
		r.enc = hpack.NewEncoder(&r.block)
		send(r)
		out = append(out, b.Bytes())
	}
	for _, path := range []string{"Echo", "Settled", "Fail", "Chat", "Count", "Metadata"} {
		seed(func(r *raw) {
			_ = r.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: r.fields(path), EndHeaders: true})
			_ = r.WriteData(1, true, hello())
		})
	}
	seed(func(r *raw) {
		b := r.fields("Echo", "grpc-encoding", "gzip", "grpc-timeout", "1m", "x-bin", "AA==")
		_ = r.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: b[:5], PadLength: 3})
		_ = r.WriteContinuation(1, true, b[5:])
		_ = r.WriteDataPadded(1, false, hello()[:4], []byte{0, 0})
		_ = r.WriteRSTStream(1, http2.ErrCodeCancel)
	})
	seed(func(r *raw) {
		_ = r.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 3},
			http2.Setting{ID: http2.SettingHeaderTableSize}, http2.Setting{ID: http2.SettingMaxFrameSize, Val: 1 << 20})
		_ = r.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: r.fields("Echo"), EndHeaders: true})
		_ = r.WriteData(1, true, hello())
		_ = r.WriteWindowUpdate(1, 100)
		_ = r.WriteWindowUpdate(0, 100)
		_ = r.WritePing(false, [8]byte{1})
		_ = r.WritePriority(3, http2.PriorityParam{Weight: 1})
		_ = r.WriteGoAway(1, http2.ErrCodeNo, []byte("bye"))
	})
	return out
}
