package response

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"sluice/server/conn/clientconn"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// pendingRead is a call of Acquire whose response is complete as soon as it is admitted.
type pendingRead struct{ granted chan *Grant }

func startRead(t *testing.T, b *Budget, client string, n int64) pendingRead {
	r := pendingRead{make(chan *Grant, 1)}
	near, _ := net.Pipe()
	from := Requester{Name: client, Caller: clientconn.Caller{Conn: &clientconn.Conn{Conn: near}}}
	go func() {
		if g, err := b.Acquire(t.Context(), from, n, new(Pool)); err == nil {
			g.seal(int(n))
			r.granted <- g
		}
	}()
	synctest.Wait()
	return r
}

// admitted returns the grant once earlier responses have become slow, or nil if the read still waits.
func (r pendingRead) admitted(t *testing.T) *Grant {
	time.Sleep(slowAfter)
	synctest.Wait()
	select {
	case g := <-r.granted:
		t.Cleanup(g.Release)
		return g
	default:
		return nil
	}
}

func mustRead(t *testing.T, b *Budget, client string, n int64) *Grant {
	t.Helper()
	g := startRead(t, b, client, n).admitted(t)
	if g == nil {
		t.Fatalf("the read of %d bytes by %s waits", n, client)
	}
	return g
}

func TestSlowResponseBlocksNoOtherRead(t *testing.T) {
	for _, c := range []struct{ ceiling, slow, large int64 }{
		{400, 80, 120}, {400, 150, 150}, {0, 80, 120}, {0, 900, 900},
	} {
		bubble.Test(t, func(t *testing.T) {
			b := NewBudget(100, time.Minute, time.Now).WithCeiling(c.ceiling)
			mustRead(t, b, "slow", c.slow)
			mustRead(t, b, "large", c.large)
			mustRead(t, b, "small", 1)
		})
	}
}

func TestSmallReadRunsBesideAnOversizedOne(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := NewBudget(100, time.Minute, time.Now).WithCeiling(0)
		building, err := b.Acquire(t.Context(), Requester{Name: "list"}, 500, new(Pool))
		if err != nil {
			t.Fatal(err)
		}
		defer building.Release()
		mustRead(t, b, "get", 12)
		if startRead(t, b, "another list", 50).admitted(t) != nil {
			t.Error("a large read runs beside one that exceeds the budget")
		}
	})
}

func TestSlowResponsesStayBelowTheCeiling(t *testing.T) {
	for ceiling, want := range map[int64]int{0: 3, 400: 5} {
		bubble.Test(t, func(t *testing.T) {
			b := NewBudget(100, time.Minute, time.Now).WithCeiling(ceiling)
			for range want {
				mustRead(t, b, "slow", 80)
			}
			if startRead(t, b, "another", 80).admitted(t) != nil {
				t.Errorf("more than %d responses were admitted", want)
			}
		})
	}
}

func TestReadsPassAWaitingOneAndLeaveItRoom(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := NewBudget(100, time.Minute, time.Now).WithCeiling(400)
		slow := mustRead(t, b, "slow", 200)
		large := startRead(t, b, "large", 300)
		for _, client := range []string{"large", "other", "other", "third"} {
			mustRead(t, b, client, 25)
		}
		if startRead(t, b, "large", 25).admitted(t) != nil || large.admitted(t) != nil {
			t.Fatal("a read has taken the room of the waiting one, or that one has exceeded the ceiling")
		}
		slow.Release()
		if large.admitted(t) == nil {
			t.Error("the reads that passed keep the large one waiting")
		}
	})
}

func TestOversizedResponseIsChargedAndTimedUntilItIsSent(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := NewBudget(100, time.Minute, time.Now).WithCeiling(400)
		g := mustRead(t, b, "stops", 300)
		g.refund(150)
		if free, _, grants := b.Usage(); free != 100-150 || grants != 1 {
			t.Errorf("%d bytes are free and %d grants held after half was sent", free, grants)
		}
		wait.Advance(30 * time.Second)
		busy := startRead(t, b, "busy", 100)
		queued := startRead(t, b, "queued", 100)
		if n := len(b.stalled()); n != 0 {
			t.Errorf("%d calls are stalled although ending them admits no read", n)
		}
		busy.admitted(t).Release()
		queued.admitted(t).Release()
		wait.Advance(31 * time.Second)
		if len(b.stalled()) != 1 {
			t.Error("the response is not stalled after a minute")
		}
	})
}
