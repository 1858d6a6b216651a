//go:build integration || long

package rpc

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"sluice/server/conn/transport"
	"sluice/server/rpc/calltrace"
	"sluice/tracing"
	"sluice/tracing/tracer"
)

// callSpans is an exporter that keeps the names of the sampled RPC spans.
type callSpans struct{ names sync.Map }

func (*callSpans) Room() bool { return true }

func (c *callSpans) Export(spans []tracing.Span) {
	for _, s := range spans {
		if s.Scope == tracing.ScopeCalls && s.Parent == [8]byte{7: 1} {
			c.names.Store(s.Name, true)
		}
	}
}

// methodList is a grpc.ServiceRegistrar that lists the methods.
type methodList []string

func (l *methodList) RegisterService(d *grpc.ServiceDesc, _ any) {
	for _, m := range d.Methods {
		*l = append(*l, d.ServiceName+"/"+m.MethodName)
	}
	for _, m := range d.Streams {
		*l = append(*l, d.ServiceName+"/"+m.StreamName)
	}
}

func TestEveryMethodIsTraced(t *testing.T) {
	for _, route := range []string{"native", "grpc-go", "gateway"} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			spans := new(callSpans)
			traces := tracer.NewTracer(tracer.Config{Exporter: spans, Spans: 1 << 30})
			traces.Settle(tracer.Home{
				ID: testMemberID, Trails: tracing.NewTrails(0), Leader: func() uint64 { return testMemberID },
				Members: func() []tracer.Fellow { return nil },
			})
			go func() { _ = traces.Run(t.Context()) }()
			s := newServer(t, func(c *Config, _ *transport.ListenConfig) {
				c.Tracer, c.Transport = traces, TransportNative
				if route == "grpc-go" {
					c.Transport = TransportGRPC
				}
			})
			conn := s.dial(t)
			if route == "gateway" {
				var err error
				if conn, err = s.DialLocal(); err != nil {
					t.Fatal(err)
				}
				defer func() { _ = conn.Close() }()
			}
			var missing methodList
			s.register(&missing)
			if len(missing) < 50 {
				t.Fatalf("only %d methods are registered", len(missing))
			}
			// Some calls end only at their deadline. One that a busy machine did not even start is repeated.
			for limit := 200 * time.Millisecond; len(missing) > 0; limit *= 2 {
				if limit > patience {
					t.Fatalf("no span for %v", missing)
				}
				for _, method := range missing {
					callSampled(t.Context(), conn, method, limit)
				}
				time.Sleep(400*time.Millisecond + limit)
				missing = slices.DeleteFunc(missing, func(method string) bool {
					_, ok := spans.names.Load(method)
					return ok
				})
			}
		})
	}
}

// callSampled sends an empty request in a sampled trace and waits for the first response, whatever it is.
func callSampled(ctx context.Context, conn *grpc.ClientConn, method string, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, calltrace.Traceparent, fmt.Sprintf("00-%032x-%016x-01", 1, 1))
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/"+method)
	if err == nil && stream.SendMsg(new(emptypb.Empty)) == nil {
		_ = stream.RecvMsg(new(emptypb.Empty))
	}
}
