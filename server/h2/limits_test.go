package h2_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	"sluice/server/h2"
)

func TestHeaderListLimit(t *testing.T) {
	r := native(t).connect(t)
	for i, c := range []struct {
		padding int
		want    string
	}{{1<<20 - 400, "status 0"}, {1<<20 - 100, "RST FRAME_SIZE_ERROR"}, {0, "status 0"}} {
		id, block := uint32(2*i+1), r.fields("Echo", "padding", strings.Repeat("p", c.padding))
		r.must(r.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: block[:1]}))
		for block = block[1:]; len(block) > 0; {
			n := min(len(block), 16<<10)
			r.must(r.WriteContinuation(id, n == len(block), block[:n]))
			block = block[n:]
		}
		r.must(r.WriteData(id, true, hello()))
		if got := r.outcome(id); got != c.want {
			t.Errorf("a header of %d bytes: %s, want %s", c.padding, got, c.want)
		}
	}
}

// The stream's window is closed, so its responses wait in the server.
func TestQueuedResponsesKeepNoPooledBuffers(t *testing.T) {
	const responses = 200
	pool, sent := &countingPool{}, make(chan error, 1)
	s := native(t, func(c *h2.Config) {
		c.Codec = pooledCodec{c.Codec, pool}
		c.Stream = func(_ any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, _ grpc.StreamHandler) (err error) {
			for i := 0; i < responses && err == nil; i++ {
				err = ss.SendMsg([]byte{byte(i)})
			}
			sent <- err
			return err
		}
	})
	r := s.connect(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
	r.open(1, "Chat", false)
	r.must(<-sent)
	if n := pool.out.Load(); n != 0 {
		t.Errorf("%d responses of one byte retain %d pooled buffers", responses, n)
	}
	var want, got []byte
	for i := range responses {
		want = append(want, envelope(0, []byte{byte(i)})...)
	}
	r.must(r.WriteWindowUpdate(1, 1<<20))
	for len(got) < len(want) {
		switch f := r.next().(type) {
		case nil:
			t.Fatalf("closed after %d bytes", len(got))
		case *http2.DataFrame:
			got = append(got, f.Data()...)
		}
	}
	if !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

// countingPool counts the buffers that were not returned.
type countingPool struct{ out atomic.Int64 }

func (p *countingPool) Get(n int) *[]byte {
	p.out.Add(1)
	return new(make([]byte, n, 4<<10))
}

func (p *countingPool) Put(*[]byte) { p.out.Add(-1) }

// pooledCodec sends byte slices in pooled buffers.
type pooledCodec struct {
	encoding.CodecV2
	pool mem.BufferPool
}

func (c pooledCodec) Marshal(v any) (mem.BufferSlice, error) {
	buf := c.pool.Get(len(v.([]byte)))
	copy(*buf, v.([]byte))
	return mem.BufferSlice{mem.NewBuffer(buf, c.pool)}, nil
}

func TestWebWriteDeadline(t *testing.T) {
	failed := make(chan error, 1)
	s := nativeWeb(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rc := http.NewResponseController(w)
		err := errors.Join(rc.SetWriteDeadline(time.Now().Add(time.Hour)), rc.Flush())
		if r.URL.Path == "/expired" {
			err = errors.Join(err, rc.SetWriteDeadline(time.Now()))
			for err == nil {
				_, err = w.Write(make([]byte, 64<<10))
			}
		}
		failed <- errors.Join(err, rc.SetWriteDeadline(time.Time{}))
	}))
	for path, fails := range map[string]bool{"/early": false, "/expired": true} {
		resp, err := webClient(t, s.address).Get("http://host" + path)
		if got := <-failed; (got != nil) != fails || errors.Is(got, http.ErrNotSupported) {
			t.Errorf("%s: the handler got %v", path, got)
		}
		if err == nil {
			_, err = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
		}
		if (err != nil) != fails {
			t.Errorf("%s: the client got %v", path, err)
		}
	}
}

func TestUnreadRequestsOfAStreamAreLimited(t *testing.T) {
	r := native(t, func(c *h2.Config) {
		c.Stream = func(_ any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, _ grpc.StreamHandler) error {
			<-ss.Context().Done()
			return nil
		}
	}).connect(t)
	r.open(1, "Chat", false)
	r.send(1, bytes.Repeat(envelope(0, make([]byte, 1024-5)), 256))
	r.quiet()
	r.send(1, []byte{0})
	if got := r.outcome(1); got != "RST FLOW_CONTROL_ERROR" {
		t.Errorf("one byte more than 256 KiB: %s", got)
	}
}

func TestConnectionPausesAboveTheLimitOfCancelledCalls(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	r := native(t, func(c *h2.Config) {
		c.KeepAlive = h2.KeepAlive{ClientMinTime: time.Nanosecond, WithoutCalls: true}
		c.Stream = func(any, grpc.ServerStream, *grpc.StreamServerInfo, grpc.StreamHandler) error {
			<-release
			return nil
		}
	}).connect(t)
	for id := uint32(1); id < 2*256; id += 2 {
		r.open(id, "Chat", false)
		r.must(r.WriteRSTStream(id, http2.ErrCodeCancel))
	}
	r.quiet()
	r.quiet()

	// The server handles what it has already read, so the last reset and a ping go in one write.
	r.open(513, "Chat", false)
	var last bytes.Buffer
	frames := http2.NewFramer(&last, nil)
	r.must(errors.Join(frames.WriteRSTStream(513, http2.ErrCodeCancel), frames.WritePing(false, [8]byte{})))
	r.write(last.Bytes())
	r.next()
	r.must(r.WritePing(false, [8]byte{}))
	response := make(chan http2.Frame, 1)
	go func() { response <- r.next() }()
	select {
	case f := <-response:
		t.Fatalf("the connection is still read: %v", f)
	case <-time.After(50 * time.Millisecond):
	}
	release <- struct{}{}
	if _, ok := (<-response).(*http2.PingFrame); !ok {
		t.Error("the connection is not read after a handler has returned")
	}
}

func TestFramesWithoutContentAreLimited(t *testing.T) {
	var frame bytes.Buffer
	r := native(t).connect(t)
	r.must(http2.NewFramer(&frame, nil).WritePriority(1, http2.PriorityParam{}))
	r.write(bytes.Repeat(frame.Bytes(), 9999))
	r.quiet() // acknowledges the server's settings, which is the 10,000th
	r.quiet()
	r.write(frame.Bytes())
	if got := r.outcome(1); got != "GOAWAY ENHANCE_YOUR_CALM" {
		t.Errorf("frame 10,001: %s", got)
	}
}

func TestClientPingsAreLimited(t *testing.T) {
	const pong, refused = `pong "12345678"`, "GOAWAY ENHANCE_YOUR_CALM"
	for interval, want := range map[time.Duration]string{time.Nanosecond: pong, time.Hour: refused} {
		r := native(t, func(c *h2.Config) { c.KeepAlive.ClientMinTime = interval }).connect(t)
		r.open(1, "Echo", false)
		for range 4 {
			r.quiet()
		}
		_ = r.WritePing(false, [8]byte([]byte("12345678"))) // the server may have closed the connection
		if got := r.outcome(1); got != want {
			t.Errorf("minimum interval %v: %s, want %s", interval, got, want)
		}
	}
}
