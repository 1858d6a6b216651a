package otlp

import (
	"context"
	"net"
	"syscall"
	"testing"
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestExportsResumeSoonAfterALongOutageOfTheCollector(t *testing.T) {
	for range 5 { // the backoff is random, so a long one can end in time by chance
		bubble.Test(t, func(t *testing.T) {
			back := time.Now().Add(20 * time.Minute)
			c := &connection{to: destination{address: "passthrough:///collector"}}
			if err := c.useGRPC(collectorFrom(t, back)); err != nil {
				t.Fatal(err)
			}
			if err := c.Client.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			e := &Exporter{client: c, to: destination{timeout: defaultTimeout}}
			defer func() { _ = c.Stop(t.Context()) }()
			for e.upload(t.Context(), nil).Failed && time.Since(back) < time.Hour {
				wait.Advance(time.Second)
			}
			if late := time.Since(back); late < 0 || late > 15*time.Second {
				t.Errorf("exports resumed %v after the collector's return", late)
			}
		})
	}
}

// collectorFrom returns the dialer of an in-memory collector that refuses connections until the given time.
func collectorFrom(t *testing.T, back time.Time) grpc.DialOption {
	listener, server := bufconn.Listen(1<<16), grpc.NewServer()
	collector.RegisterTraceServiceServer(server, &gather{got: make(chan received, 2)})
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		if time.Now().Before(back) {
			return nil, syscall.ECONNREFUSED
		}
		return listener.DialContext(ctx)
	})
}
