package response

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"sluice/server/conn/clientconn"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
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
			wait.Advance(timeout)
			if len(b.stalled()) != 0 {
				t.Errorf("stalled within %v", timeout)
			}
			wait.Advance(time.Millisecond)
			if len(b.stalled()) != 1 {
				t.Errorf("not stalled after %v", timeout)
			}
		})
	}
}

func TestUnreadChunksAreGivenUpOnlyForAResponseThatCannotFit(t *testing.T) {
	for wanted, aborted := range map[int64]int{5: 0, 40: 0, 41: 1, 100: 3} {
		bubble.Test(t, func(t *testing.T) {
			b := NewBudget(100, StallDefault, time.Now)
			var oldestFirst []*clientconn.Conn
			for range 3 {
				conn := &clientconn.Conn{}
				conn.Conn, _ = net.Pipe()
				g, err := b.Acquire(t.Context(), Requester{Caller: clientconn.Caller{Conn: conn}, Streamed: true}, 20, new(Pool))
				if err != nil {
					t.Fatal(err)
				}
				defer g.Release()
				g.seal(20)
				oldestFirst = append(oldestFirst, conn)
				wait.Advance(time.Hour)
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer func() { cancel(); synctest.Wait() }()
			for _, n := range []int64{30, wanted} { // the first is being built, and will free its bytes
				go func() {
					if g, err := b.Acquire(ctx, Requester{}, n, new(Pool)); err == nil {
						<-ctx.Done()
						g.Release()
					}
				}()
				synctest.Wait()
			}
			got := b.stalled()
			if len(got) != aborted || aborted > 0 && got[aborted-1].Conn != oldestFirst[0] {
				t.Errorf("%d bytes are wanted: %d streams are aborted, want the oldest %d", wanted, len(got), aborted)
			}
		})
	}
}
