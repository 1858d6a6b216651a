package response

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"sluice/runtime/bubble"
	"sluice/server/internal/clientconn"
)

func TestUnreadResponseStallsAtItsTimeout(t *testing.T) {
	for timeout, contended := range map[time.Duration]bool{time.Minute: false, 5 * time.Second: true} {
		bubble.Test(t, func(t *testing.T) {
			b, caller := NewBudget(100, StallDefault, time.Now), clientconn.Caller{Conn: &clientconn.Conn{}}
			caller.Conn.Conn, _ = net.Pipe()
			g, err := b.Acquire(t.Context(), Requester{Caller: caller}, 80, new(Pool))
			if err != nil {
				t.Fatal(err)
			}
			defer g.Release()
			g.seal(80)
			if contended {
				ctx, cancel := context.WithCancel(t.Context())
				defer func() { cancel(); synctest.Wait() }()
				go func() { _, _ = b.Acquire(ctx, Requester{}, 80, new(Pool)) }()
			}
			if time.Sleep(timeout); len(b.stalled()) != 0 {
				t.Errorf("stalled within %v", timeout)
			}
			if time.Sleep(time.Millisecond); len(b.stalled()) != 1 {
				t.Errorf("not stalled after %v", timeout)
			}
		})
	}
}
