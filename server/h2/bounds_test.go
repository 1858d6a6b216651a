package h2_test

import (
	"context"
	"encoding/binary"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"

	"sluice/server/h2"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/wait"
)

// until waits for a condition.
func until(t *testing.T, holds func() bool) {
	t.Helper()
	wait.For(t, "the condition", holds)
}

// A client whose windows are wide but that reads nothing does not make the server keep all that a stream of small
// messages sends: SendMsg waits. Nothing is lost when the client reads at last.
func TestWideWindowsUnread(t *testing.T) {
	const size = 1000
	messages := longtest.Pick(20_000, 40_000) // more than the socket buffers hold
	calls, done := make(chan h2.Call, 2), make(chan error, 2)
	s := native(t, func(c *h2.Config) {
		c.Stream = func(_ any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, _ grpc.StreamHandler) (err error) {
			c, _ := h2.CallOf(ss.Context())
			calls <- c
			defer func() { done <- err }()
			for n := range messages {
				m := &bytesValue{Value: binary.BigEndian.AppendUint32(make([]byte, size-4), uint32(n))}
				if err := ss.SendMsg(m); err != nil {
					return err
				}
			}
			return nil
		}
	})
	r := s.connect(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
	r.must(r.WriteWindowUpdate(0, 1<<30))
	r.open(1, "Count", true)
	r.open(3, "Count", true)
	one, other := <-calls, <-calls // one of them is held by what it writes
	until(t, func() bool {
		if len(done) > 0 {
			t.Fatalf("%d bytes found a place", messages*size)
		}
		return max(one.Queued(), other.Queued()) >= 64<<10
	})
	const whole = 5 + 3 + size // with the prefixes of the message and of its field
	got := map[uint32][]byte{1: make([]byte, 0, messages*whole), 3: make([]byte, 0, messages*whole)}
	for len(got[1])+len(got[3]) < 2*messages*whole {
		switch f := r.next().(type) {
		case *http2.DataFrame:
			got[f.StreamID] = append(got[f.StreamID], f.Data()...)
		case *http2.HeadersFrame:
			r.decode(f)
		default:
			t.Fatalf("unexpected %v", f)
		}
	}
	for n := range 2 * messages {
		id, n := uint32(1+n%2*2), n/2
		if m := got[id][n*whole:][:whole]; binary.BigEndian.Uint32(m[whole-4:]) != uint32(n) {
			t.Fatalf("message %d of %d is another one", n, id)
		}
	}
	for range 2 {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// Calls that are given up while the connection's window is used up are not kept in the line behind it.
func TestGivenUpBehindWindow(t *testing.T) {
	const calls = 300
	s := native(t)
	r := s.connect(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20})
	r.big(1, 100_000)
	r.read(1, 65535)
	for n := range uint32(calls) {
		r.big(3+2*n, 10_000)
	}
	until(t, func() bool { return s.native.Ready() == 1+calls })
	for n := range uint32(calls) {
		if n != calls/2 {
			r.must(r.WriteRSTStream(3+2*n, http2.ErrCodeCancel))
		}
	}
	r.quietAtLast()
	if n := s.native.Ready(); n > 100 {
		t.Errorf("%d calls stand in line, of which 2 are open", n)
	}
	r.must(r.WriteWindowUpdate(0, 1<<20)) // and those two are served
	r.read(3+calls, 10_008)
}

// An orderly stop loses nothing of an answer that is written but not yet read, though the client opens its windows
// while it reads.
func TestGracefulStopUnread(t *testing.T) {
	s := native(t)
	r := s.connect(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
	r.must(r.WriteWindowUpdate(0, 1<<30))
	const size = 2 << 20
	r.big(1, size)
	for begun := false; !begun; { // a stop that came before the call was seen would end the connection without it
		switch f := r.next().(type) {
		case nil:
			t.Fatal("closed before the answer began")
		case *http2.HeadersFrame:
			r.decode(f)
			begun = true
		}
	}
	stopped := make(chan struct{})
	go func() { defer close(stopped); s.native.GracefulStop() }()
	r.must(r.WritePing(true, [8]byte([]byte("draining"))))
	got := 0
	for got < size {
		switch f := r.next().(type) {
		case nil:
			t.Fatalf("closed after %d bytes", got)
		case *http2.HeadersFrame:
			r.decode(f)
		case *http2.GoAwayFrame:
			if f.LastStreamID == 1<<31-1 {
				r.must(r.WritePing(true, [8]byte([]byte("draining"))))
			}
		case *http2.DataFrame:
			if got == 0 {
				until(t, s.native.AllSaid)
			}
			got += len(f.Data())
			_ = r.WriteWindowUpdate(0, uint32(len(f.Data())))
		}
	}
	outcome := r.outcome(1)
	for range 2 { // the warning and the last word may come as late as this
		if outcome == "GOAWAY NO_ERROR" {
			outcome = r.outcome(1)
		}
	}
	if outcome != "status 0" {
		t.Error(outcome)
	}
	for r.next() != nil {
	}
	r.conn.Close()
	<-stopped
}

// A context that was derived from a settled call's ends with it, whatever stands between the two; and the call's
// state is not used again under it.
func TestDerivedFromSettled(t *testing.T) {
	type key struct{}
	for name, between := range map[string]func(context.Context) context.Context{
		"directly": func(ctx context.Context) context.Context { return ctx },
		"behind a value": func(ctx context.Context) context.Context {
			return context.WithValue(ctx, key{}, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			derived := make(chan context.Context, 1)
			s := native(t, func(c *h2.Config) {
				c.Unary = func(
					ctx context.Context, m any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler,
				) (any, error) {
					child, cancel := context.WithCancel(between(ctx))
					t.Cleanup(cancel)
					derived <- child
					return h(ctx, m)
				}
			})
			if _, err := call(t, s.dial(t), "Settled", numbered(1)); err != nil {
				t.Fatal(err)
			}
			select {
			case <-(<-derived).Done():
			case <-time.After(patience):
				t.Error("it has not ended")
			}
		})
	}
}
