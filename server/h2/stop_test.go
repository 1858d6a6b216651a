package h2_test

import (
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	"sluice/server/h2"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestStopDoesNotWaitLongForTheAcknowledgementOfGoAway(t *testing.T) {
	for name, reads := range map[string]bool{"half-open": true, "never reads": false} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := h2.New(h2.Config{Codec: encoding.GetCodecV2("proto"), Buffers: mem.DefaultBufferPool()})
				client, server := net.Pipe()
				go s.Serve(h2.Conn{Conn: server})
				if reads {
					go func() { _, _ = io.Copy(io.Discard, client) }()
				}
				r := &raw{t: t}
				_, err := io.WriteString(client, http2.ClientPreface)
				r.must(err)
				r.must(http2.NewFramer(client, client).WriteSettings())
				wait.Advance(time.Minute)

				go s.GracefulStop()
				defer s.Stop()
				wait.Advance(200 * time.Millisecond)
				early := s.Busy()
				wait.Advance(200 * time.Millisecond)
				if !early || s.Busy() {
					t.Errorf("busy after 200 ms: %t, and after 400 ms: %t", early, s.Busy())
				}
			})
		})
	}
}
