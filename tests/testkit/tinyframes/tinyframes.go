// Package tinyframes checks that a gRPC server in the test's process holds memory in proportion to the bytes that have
// arrived of incomplete requests.
package tinyframes

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"net"
	"runtime"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"sluice/tests/testkit/wait"
)

const (
	announcedBytes = 1_000_000 // of each request
	// A server may hold baseBytes, streamBytes for each call, and an Allowance for each frame.
	baseBytes, streamBytes = 2 << 20, 8 << 10
)

// Allowance returns the memory that a frame with one byte of data may hold.
type Allowance func(paddingBytes int) int

// ByData suits a server that copies the data into one growing buffer.
func ByData(int) int { return 16 }

// ByFrame suits grpc-go, which keeps each frame with its padding until the message is complete.
func ByFrame(paddingBytes int) int { return 100 + 2*paddingBytes }

// load is a set of calls that each send one byte at a time.
type load struct {
	name, method   string
	streams, bytes int
	padding        []byte // of each frame
	empties        int    // frames after each byte
}

// Check sends such requests to a plaintext address. No other test may run meanwhile.
func Check(t *testing.T, address string, allowance Allowance) {
	put, watch := pb.KV_Put_FullMethodName, pb.Watch_Watch_FullMethodName
	for _, l := range []load{
		{name: "one byte", method: put, streams: 4, bytes: 50_000},
		{name: "of a stream", method: watch, streams: 4, bytes: 50_000},
		{name: "empty", method: put, streams: 4, bytes: 50, empties: 1000},
		{name: "padded", method: put, streams: 200, bytes: 200, padding: make([]byte, 255)},
		{name: "many streams", method: put, streams: 2000, bytes: 1},
	} {
		c := connect(t, address) // open until the end, so that no memory is freed during a later measurement
		t.Run(l.name, func(t *testing.T) {
			c.t = t
			before := liveHeap()
			for i := range l.streams {
				c.send(uint32(1+2*i), l)
			}
			held, limit := liveHeap()-before, baseBytes+l.streams*(streamBytes+allowance(len(l.padding))*l.bytes)
			t.Logf("%d calls with %d bytes each hold %d bytes", l.streams, l.bytes, held)
			if held > limit {
				t.Errorf("want at most %d bytes", limit)
			}
		})
	}
}

func liveHeap() int {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its contents for one collection
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

type client struct {
	*http2.Framer
	t   *testing.T
	out *bufio.Writer
}

func (c client) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func connect(t *testing.T, address string) client {
	c := client{t: t}
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	c.must(err)
	t.Cleanup(func() { _ = conn.Close() })
	c.must(conn.SetDeadline(time.Now().Add(wait.Limit)))
	c.out = bufio.NewWriter(conn)
	c.Framer = http2.NewFramer(c.out, conn)
	_, err = c.out.WriteString(http2.ClientPreface)
	c.must(err)
	c.sync()
	return c
}

// send opens a call and sends the beginning of its request, which fits the initial window.
func (c client) send(id uint32, l load) {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, f := range [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":path", l.method}, {":authority", "server"},
		{"content-type", "application/grpc"},
	} {
		c.must(encoder.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]}))
	}
	c.must(c.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: block.Bytes(), EndHeaders: true}))
	c.must(c.WriteData(id, false, binary.BigEndian.AppendUint32([]byte{0}, announcedBytes)))
	for range l.bytes {
		c.must(c.WriteDataPadded(id, false, []byte{0}, l.padding))
		for range l.empties {
			c.must(c.WriteData(id, false, nil))
		}
	}
	c.sync()
}

// sync returns when the server has read all frames. It uses SETTINGS, because servers limit the rate of pings.
func (c client) sync() {
	c.must(c.WriteSettings())
	c.must(c.out.Flush())
	for {
		frame, err := c.ReadFrame()
		c.must(err)
		switch f := frame.(type) {
		case *http2.SettingsFrame:
			if f.IsAck() {
				return
			}
		case *http2.WindowUpdateFrame, *http2.PingFrame:
		default:
			c.t.Fatalf("the server ended a call: %v", f)
		}
	}
}
