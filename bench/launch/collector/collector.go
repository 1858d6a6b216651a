package collector

import (
	"bytes"
	"context"
	"iter"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"sluice/internal/sleep"
)

// collector is an OTLP collector that only counts, so that it leaves the machine to the members.
type collector struct {
	server  *grpc.Server
	address string

	mu     sync.Mutex // guards the fields below
	traces map[[16]byte]traceCount
	latest time.Time     // when the last export arrived
	delay  time.Duration // of each export
}

// traceCount is what has arrived of one trace.
type traceCount struct {
	spans, bytes   int32
	root           bool  // of a put or a range
	syncs, replies uint8 // the members that have made a write durable, or confirmed a read
	incomplete     bool  // a member has marked its part as unfinished
}

func startCollector() (*collector, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	c := &collector{address: listener.Addr().String(), traces: map[[16]byte]traceCount{}}
	c.server = grpc.NewServer(grpc.UnknownServiceHandler(c.export))
	go func() { _ = c.server.Serve(listener) }() // until Stop
	return c, nil
}

// flags make a member trace every request.
func (c *collector) flags() []string {
	return []string{
		"--enable-distributed-tracing", "--distributed-tracing-address=" + c.address,
		"--distributed-tracing-sampling-rate=1000000", "--trace-spans-per-second=10000000",
	}
}

func (c *collector) export(_ any, stream grpc.ServerStream) error {
	var request emptypb.Empty
	if err := stream.RecvMsg(&request); err != nil {
		return err
	}
	c.mu.Lock()
	// The field numbers are those of OTLP's ExportTraceServiceRequest, ResourceSpans and ScopeSpans.
	for resource := range fields(request.ProtoReflect().GetUnknown(), 1) {
		for scope := range fields(resource, 2) {
			for span := range fields(scope, 2) {
				c.count(span)
			}
		}
	}
	c.latest = time.Now()
	delay := c.delay
	c.mu.Unlock()
	time.Sleep(delay)
	return stream.SendMsg(&emptypb.Empty{})
}

func (c *collector) count(span []byte) {
	const traceField, nameField = 1, 5
	var id [16]byte
	copy(id[:], first(span, traceField))
	t := c.traces[id]
	t.spans, t.bytes = t.spans+1, t.bytes+int32(len(span))
	switch string(first(span, nameField)) {
	case "etcdserverpb.KV/Put", "etcdserverpb.KV/Range":
		t.root = true
	case "persist":
		t.syncs++
	case "quorum", "heartbeat":
		t.replies++
	case "leader", "follower":
		t.incomplete = t.incomplete || bytes.Contains(span, []byte("sluice.unfinished"))
	}
	c.traces[id] = t
}

// fields yields the length-delimited fields of a protobuf message that have this number.
func fields(message []byte, number protowire.Number) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(message) > 0 {
			n, kind, size := protowire.ConsumeField(message)
			if size < 0 {
				return
			}
			if n == number && kind == protowire.BytesType {
				if value, _ := protowire.ConsumeBytes(message[protowire.SizeTag(n):]); !yield(value) {
					return
				}
			}
			message = message[size:]
		}
	}
}

func first(message []byte, number protowire.Number) []byte {
	for value := range fields(message, number) {
		return value
	}
	return nil
}

// reset forgets all traces, and sets the duration of the next exports.
func (c *collector) reset(delay time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.traces)
	c.delay = delay
}

// drain waits until the exports have stopped.
func (c *collector) drain(ctx context.Context) error {
	for {
		c.mu.Lock()
		latest, quiet := c.latest, 400*time.Millisecond+c.delay
		c.mu.Unlock()
		if time.Since(latest) > quiet {
			return nil
		}
		if err := sleep.OrError(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// totals returns the number of traces with their root and every member's part, and the size of all that has arrived.
func (c *collector) totals(members uint8) (whole, spans, bytes float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.traces {
		if t.root && !t.incomplete && (t.syncs == members || t.syncs == 0 && t.replies == members) {
			whole++
		}
		spans, bytes = spans+float64(t.spans), bytes+float64(t.bytes)
	}
	return whole, spans, bytes
}
