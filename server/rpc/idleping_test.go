package rpc

import (
	"testing"
	"time"

	"sluice/server/conn/transport"

	"golang.org/x/net/http2"
)

func TestConnectionWithoutCallsMayPingAtTheMinimumInterval(t *testing.T) {
	const pings = 10
	for _, kind := range []Transport{"native", "grpc-go"} {
		t.Run(string(kind), func(t *testing.T) {
			s := newServer(t, func(c *Config, _ *transport.ListenConfig) {
				c.Transport, c.KeepAliveMinTime = kind, time.Nanosecond
			})
			framer := pingsFrom(t, dialTCP(t, s), pings)
			for acks := 0; acks < pings; {
				f, err := framer.ReadFrame()
				if err != nil {
					t.Fatalf("after %d acknowledgements: %v", acks, err)
				}
				switch f := f.(type) {
				case *http2.GoAwayFrame:
					t.Fatalf("GOAWAY %q after %d acknowledgements", f.DebugData(), acks)
				case *http2.PingFrame:
					acks++
				}
			}
		})
	}
}
