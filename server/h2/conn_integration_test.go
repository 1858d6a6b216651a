//go:build integration || long

package h2_test

import (
	"errors"
	"os"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"sluice/server/h2"
	"sluice/tests/testkit/wait"
)

// A silent client is pinged, and one that does not answer is given up.
func TestServerPings(t *testing.T) {
	t.Parallel() // mostly waits for timers
	s := native(t, func(c *h2.Config) {
		c.KeepAlive.Interval, c.KeepAlive.Timeout = 30*time.Millisecond, 300*time.Millisecond
	})
	// On a busy machine, this client can itself be too late.
	wait.For(t, "a connection that outlives three pings", func() bool {
		r := s.connect(t)
		for answers := 0; ; {
			f, err := r.ReadFrame()
			if err != nil {
				if errors.Is(err, os.ErrDeadlineExceeded) {
					t.Fatal("the silent client is still connected")
				}
				return answers == 3
			}
			if p, ok := f.(*http2.PingFrame); ok && !p.IsAck() && answers < 3 {
				answers++
				_ = r.WritePing(true, p.Data) // the next read fails too
			}
		}
	})
}

// An orderly stop: a warning, the last call's number, calls in between served and after it ignored, and the end
// when the last one has ended.
func TestGracefulStop(t *testing.T) {
	t.Parallel() // mostly waits for a timer
	s := native(t)
	r := s.connect(t)
	r.open(1, "Chat", false)
	r.must(r.WriteData(1, false, hello()))
	r.read(1, len(hello()))
	stopped := make(chan struct{})
	go func() { defer close(stopped); s.native.GracefulStop() }()
	warning, ok := r.next().(*http2.GoAwayFrame)
	if !ok || warning.LastStreamID != 1<<31-1 || warning.ErrCode != http2.ErrCodeNo {
		t.Fatalf("first %v", warning)
	}
	r.open(3, "Chat", false) // it was on its way
	r.must(r.WriteData(3, false, hello()))
	for {
		f, err := r.ReadFrame()
		r.must(err)
		if p, ok := f.(*http2.PingFrame); ok {
			r.must(r.WritePing(true, p.Data))
			break
		}
	}
	for {
		f := r.next()
		if g, ok := f.(*http2.GoAwayFrame); ok {
			if g.LastStreamID != 3 {
				t.Errorf("the last call is %d", g.LastStreamID)
			}
			break
		}
		if f == nil {
			t.Fatal("closed with calls open")
		}
		if h, ok := f.(*http2.HeadersFrame); ok {
			r.decode(h)
		}
	}
	r.open(5, "Chat", false)
	r.must(r.WriteData(5, true, hello()))
	r.must(r.WriteData(1, true, nil))
	if got := r.outcome(1); got != "status 0" {
		t.Error(got)
	}
	select {
	case <-stopped:
		t.Fatal("stopped with a call open")
	default:
	}
	r.must(r.WriteData(3, true, nil))
	if got := r.outcome(3); got != "status 0" {
		t.Error(got)
	}
	if f := r.next(); f != nil {
		t.Errorf("then %v", f)
	}
	<-stopped
	if f := s.silent(t).next(); f != nil {
		t.Errorf("a stopped server says %v", f)
	}
}
