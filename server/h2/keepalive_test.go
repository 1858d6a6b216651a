package h2_test

import (
	"testing"
	"time"

	"golang.org/x/net/http2"

	"sluice/server/h2"
)

// awaitPing returns the server's next ping.
func (r *raw) awaitPing() *http2.PingFrame {
	r.t.Helper()
	for {
		f, err := r.ReadFrame()
		r.must(err)
		if ping, ok := f.(*http2.PingFrame); ok && !ping.IsAck() {
			return ping
		}
	}
}

// A load balancer cuts a connection that stays idle for longer than the interval.
func TestIdleClientIsPingedInEveryIntervalDespiteALongTimeout(t *testing.T) {
	r := native(t, func(c *h2.Config) {
		c.KeepAlive.Interval, c.KeepAlive.Timeout = 5*time.Millisecond, time.Hour
	}).connect(t)
	for range 3 {
		r.must(r.WritePing(true, r.awaitPing().Data))
	}
}

func TestClientHasTheWholeTimeoutToRespondToAPing(t *testing.T) {
	const interval = 2 * time.Millisecond
	r := native(t, func(c *h2.Config) { c.KeepAlive.Interval, c.KeepAlive.Timeout = interval, time.Hour }).connect(t)
	for range 3 {
		ping := r.awaitPing()
		time.Sleep(10 * interval)
		r.must(r.WritePing(true, ping.Data))
	}
}
