// Package collector is an OTLP server for the traces of the members that a benchmark starts.
package collector

import (
	"bytes"
	"context"
	"iter"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"sluice/internal/sleep"
)

// Collector either keeps the exports or only counts their spans, which leaves the machine to the members.
type Collector struct {
	server  *grpc.Server
	address string
	keeps   bool

	mu     sync.Mutex // guards the fields below
	kept   [][]byte
	traces map[[16]byte]traceCount
	latest time.Time     // when the last export arrived
	delay  time.Duration // of each export
}

// traceCount is what has arrived of one trace.
type traceCount struct {
	spans, bytes   int32
	root           bool  // of a put or a range
	syncs, replies uint8 // the members that have made a write durable, or confirmed a read
	led            bool  // it has a span of the leader, which confirms a follower's read alone among three voters
	incomplete     bool  // a member has marked its part as unfinished
}

// Counting starts a collector for Totals. The caller must stop it.
func Counting() (*Collector, error) { return start(false) }

// Keeping starts a collector for Exports. The caller must stop it.
func Keeping() (*Collector, error) { return start(true) }

func start(keeps bool) (*Collector, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	c := &Collector{keeps: keeps, address: listener.Addr().String(), traces: map[[16]byte]traceCount{}}
	c.server = grpc.NewServer(grpc.UnknownServiceHandler(c.export))
	go func() { _ = c.server.Serve(listener) }() // until Stop
	return c, nil
}

// Stop ends the server.
func (c *Collector) Stop() { c.server.Stop() }

// Flags make a member export its traces to c.
func (c *Collector) Flags() []string {
	return []string{"--enable-distributed-tracing", "--distributed-tracing-address=" + c.address}
}

// TraceAll returns the flags that make a member export every request to c, followed by others.
func (c *Collector) TraceAll(others []string) []string {
	all := []string{"--distributed-tracing-sampling-rate=1000000", "--trace-spans-per-second=10000000"}
	return slices.Concat(c.Flags(), all, others)
}

// Exports returns the encoded ExportTraceServiceRequests so far.
func (c *Collector) Exports() [][]byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.kept)
}

func (c *Collector) export(_ any, stream grpc.ServerStream) error {
	var request emptypb.Empty
	if err := stream.RecvMsg(&request); err != nil {
		return err
	}
	export := request.ProtoReflect().GetUnknown()
	c.mu.Lock()
	if c.keeps {
		c.kept, export = append(c.kept, export), nil
	}
	// The field numbers are those of OTLP's ExportTraceServiceRequest, ResourceSpans and ScopeSpans.
	for resource := range fields(export, 1) {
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

func (c *Collector) count(span []byte) {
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
		t.led = t.led || string(first(span, nameField)) == "leader"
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

// Reset forgets all traces, and sets the duration of the next exports.
func (c *Collector) Reset(delay time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.traces)
	c.delay = delay
}

// Drain waits until the exports have stopped.
func (c *Collector) Drain(ctx context.Context) error {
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

// Totals returns the number of traces with their root and every member's part, and the size of all that has arrived.
func (c *Collector) Totals(members uint8) (whole, spans, bytes float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.traces {
		read := t.syncs == 0 && (t.replies == members || t.replies == 0 && t.led)
		if t.root && !t.incomplete && (t.syncs == members || read) {
			whole++
		}
		spans, bytes = spans+float64(t.spans), bytes+float64(t.bytes)
	}
	return whole, spans, bytes
}
