//go:build integration || long

package h2_test

import (
	"bytes"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"sluice/server/h2"
)

func TestRequestedPingAcksAreNotAbuse(t *testing.T) {
	r := native(t, func(c *h2.Config) {
		c.KeepAlive.Interval, c.KeepAlive.Timeout = 20*time.Millisecond, 500*time.Millisecond
	}).connect(t)
	r.write(bytes.Repeat([]byte{0, 0, 0, 0xfe, 0, 0, 0, 0, 0}, 9998)) // unknown frames, just below the limit
	for acks := 0; acks < 4; {
		f, err := r.ReadFrame()
		r.must(err)
		switch f := f.(type) {
		case *http2.GoAwayFrame:
			t.Fatalf("after %d acknowledgements: %s", acks, f.DebugData())
		case *http2.PingFrame:
			r.must(r.WritePing(true, f.Data))
			acks++
		}
	}
}
