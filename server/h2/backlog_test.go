package h2_test

import (
	"bytes"
	"runtime"
	"slices"
	"testing"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"sluice/server/h2"
)

func liveHeap() int {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its contents for one collection
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// send writes data to a stream in frames of the default size.
func (r *raw) send(id uint32, data []byte) {
	r.t.Helper()
	for frame := range slices.Chunk(data, 16<<10) {
		r.must(r.WriteData(id, false, frame))
	}
}

func TestQueuedMessagesRetainAboutTheirSize(t *testing.T) {
	sizes := append(slices.Repeat([]int{0, 1, 2}, 8000), 20_000, 1, 9000, 9000, 0)
	value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, sizes[i]) }
	var data []byte
	for i := range sizes {
		m, err := proto.Marshal(&bytesValue{Value: value(i)})
		if err != nil {
			t.Fatal(err)
		}
		data = append(data, envelope(0, m)...)
	}
	streams := make(chan grpc.ServerStream, 1)
	s := native(t, func(c *h2.Config) {
		c.Stream = func(_ any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, _ grpc.StreamHandler) error {
			streams <- ss
			<-ss.Context().Done()
			return nil
		}
	})
	r := s.connect(t)
	r.open(1, "Chat", false)
	ss := <-streams
	before := liveHeap()
	r.send(1, data)
	until(t, func() bool { return ss.(interface{ Queued() int }).Queued() == len(sizes) })
	if grown := liveHeap() - before; grown > 4*len(data) {
		t.Errorf("%d queued bytes retain %d", len(data), grown)
	}
	runtime.KeepAlive(data)
	for i := range sizes {
		if m := new(bytesValue); ss.RecvMsg(m) != nil || !bytes.Equal(m.Value, value(i)) {
			t.Fatalf("message %d has %d bytes, want %d", i, len(m.Value), sizes[i])
		}
	}
}

func TestWindowOpensForAWholeAwaitedMessage(t *testing.T) {
	const initialWindow, first = 256 << 10, 100
	m, err := proto.Marshal(&bytesValue{Value: make([]byte, messages-10)})
	if err != nil {
		t.Fatal(err)
	}
	data := envelope(0, m)
	r := native(t).connect(t)
	r.open(1, "Nothing", false)
	r.send(1, data[:first])
	window := initialWindow - first
	for window == initialWindow-first {
		f, err := r.ReadFrame()
		r.must(err)
		if u, ok := f.(*http2.WindowUpdateFrame); ok && u.StreamID == 1 {
			window += int(u.Increment)
		}
	}
	if window != len(data)-first {
		t.Fatalf("the window is %d, want the missing %d bytes", window, len(data)-first)
	}
	r.send(1, data[first:len(data)-1])
	r.must(r.WriteData(1, true, data[len(data)-1:]))
	if got := r.outcome(1); got != "status 0" {
		t.Error(got)
	}
}
