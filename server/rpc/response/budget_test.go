package response

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice/server/conn/clientconn"
	"sluice/stages/courtesy"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// A client's responses are admitted in order, even if a smaller one would fit sooner.
func TestBudgetIsFIFO(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := NewBudget(100, time.Minute, time.Now)
		ctx := context.Background()
		first, err := b.Acquire(ctx, Requester{}, 60, new(Pool))
		if err != nil {
			t.Fatal(err)
		}
		var order []int
		var mu sync.Mutex
		grants := make([]*Grant, 3)
		for i, n := range []int64{80, 30, 500} {
			go func() {
				g, err := b.Acquire(ctx, Requester{}, n, new(Pool))
				if err != nil {
					t.Error(err)
				}
				mu.Lock()
				defer mu.Unlock()
				order, grants[i] = append(order, i), g
			}()
			synctest.Wait()
		}
		if len(order) != 0 {
			t.Fatalf("admitted %v while 60 of 100 are taken", order)
		}
		first.Release()
		synctest.Wait()
		for i := range grants {
			if len(order) != i+1 || order[i] != i {
				t.Fatalf("admitted %v after %d were done", order, i)
			}
			grants[i].Release()
			synctest.Wait()
		}
		if free, waiting, out := b.Usage(); free != 100 || waiting != 0 || out != 0 {
			t.Errorf("%d free, %d waiting, %d grants", free, waiting, out)
		}
	})
}

// One client's backlog does not block another: clients share the bytes in proportion to their weights.
func TestBudgetTakesTurns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const whole = 64 << 20
		b := NewBudget(whole, time.Minute, time.Now)
		var mu sync.Mutex
		var order []string
		out := make(chan *Grant, 1000)
		ask := func(r Requester, n int64) {
			go func() {
				g, err := b.Acquire(context.Background(), r, n, new(Pool))
				if err != nil {
					t.Error(err)
				}
				mu.Lock()
				order = append(order, r.Name)
				mu.Unlock()
				out <- g
			}()
			synctest.Wait()
		}
		lists, other := Requester{Name: "lists"}, Requester{Name: "other"}
		for range 50 {
			ask(lists, whole)
		}
		ask(other, 100<<10)
		ask(other, 100<<10)
		for range 2 { // two LISTs are done, of fifty
			(<-out).Release()
			synctest.Wait()
		}
		if got := fmt.Sprint(order); got != "[lists lists other other]" { // the second LIST had just begun to wait
			t.Errorf("admitted %s", got)
		}
		for len(order) < 52 || len(out) > 0 {
			(<-out).Release()
			synctest.Wait()
		}

		// Backlogged clients are served by weight.
		held, _ := b.Acquire(context.Background(), lists, whole, new(Pool))
		heavy := Requester{Name: "heavy", Weight: 300}
		order = nil
		for range 200 {
			ask(heavy, 16<<20)
			ask(lists, 16<<20)
		}
		held.Release()
		synctest.Wait()
		got := 0
		for n := 0; len(order) < 400 || len(out) > 0; n++ {
			(<-out).Release()
			synctest.Wait()
			if n == 99 {
				for _, name := range order[:100] {
					if name == "heavy" {
						got++
					}
				}
			}
		}
		if got < 70 || got > 80 {
			t.Errorf("of the first 100 responses %d are of the client with three times the weight", got)
		}
		if free, waiting, grants := b.Usage(); free != whole || waiting != 0 || grants != 0 {
			t.Errorf("%d free, %d waiting, %d grants", free, waiting, grants)
		}
	})
}

// A cancelled waiter does not block the queue.
func TestBudgetWaiterGivesUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := NewBudget(100, time.Minute, time.Now)
		held, _ := b.Acquire(context.Background(), Requester{}, 50, new(Pool))
		ctx, cancel := context.WithCancel(context.Background())
		got := make(chan error, 2)
		go func() { _, err := b.Acquire(ctx, Requester{}, 90, new(Pool)); got <- err }()
		synctest.Wait()
		go func() { _, err := b.Acquire(context.Background(), Requester{}, 50, new(Pool)); got <- err }()
		synctest.Wait()
		cancel()
		synctest.Wait()
		if err := <-got; !errors.Is(err, context.Canceled) {
			t.Errorf("cancelled waiter: %v", err)
		}
		if err := <-got; err != nil {
			t.Errorf("waiter behind it: %v", err)
		}
		held.Release()
	})
}

// A grant shrinks to the actual size of the response and is refunded chunk by chunk.
func TestGrantComesBackByChunks(t *testing.T) {
	b := NewBudget(1<<20, time.Minute, time.Now)
	g, err := b.Acquire(context.Background(), Requester{}, 500<<10, new(Pool))
	if err != nil {
		t.Fatal(err)
	}
	a := NewBuilder(new(Pool), 300<<10)
	a.UseGrant(g, courtesy.Pace{})
	a.Append(bytes.Repeat([]byte("x"), 200<<10))
	a.AppendBody(make([]byte, 50<<10))
	r := a.Finish()
	if free, _, _ := b.Usage(); free != 1<<20-250<<10 {
		t.Fatalf("%d free after sealing", free)
	}
	for len(r.bufs) > 0 {
		before, _, _ := b.Usage()
		n := int64(r.bufs[0].Len())
		r.bufs[0].Free()
		r.bufs = r.bufs[1:]
		if after, _, _ := b.Usage(); after-before != n {
			t.Errorf("a chunk of %d bytes gave %d back", n, after-before)
		}
	}
	if free, _, grants := b.Usage(); free != 1<<20 || grants != 0 {
		t.Errorf("%d free, %d grants", free, grants)
	}
}

// The content does not depend on chunk boundaries.
func TestResponsePieces(t *testing.T) {
	var want []byte
	a := NewBuilder(NewPoisonPool(), 100)
	for i := range 3000 {
		p := bytes.Repeat([]byte{byte(i)}, i%97)
		a.Append(p)
		want = append(want, p...)
		r := a.Reserve(i % 7)
		for j := range r {
			r[j] = byte(j)
			want = append(want, byte(j))
		}
	}
	big := bytes.Repeat([]byte("b"), 10<<10)
	a.AppendBody(big)
	want = append(want, big...)
	r := a.Finish()
	if r.size != len(want) || !bytes.Equal(r.bufs.Materialize(), want) {
		t.Errorf("%d bytes, want %d", r.size, len(want))
	}
	r.Free()
}

// The stall timeout is shorter while other responses wait.
func TestStallIsShorterWhenOthersWait(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := NewBudget(100, time.Minute, time.Now)
		near, far := net.Pipe()
		defer func() { _ = far.Close() }()
		c := &clientconn.Conn{Conn: near}
		g, err := b.Acquire(t.Context(), Requester{Caller: clientconn.Caller{Conn: c}}, 80, new(Pool))
		if err != nil {
			t.Fatal(err)
		}
		g.seal(80)
		wait.Advance(30 * time.Second)
		if stalled := b.stalled(); len(stalled) != 0 {
			t.Fatal("stalled although the queue is empty")
		}
		admitted := make(chan *Grant)
		go func() {
			g, err := b.Acquire(context.Background(), Requester{}, 50, new(Pool))
			if err != nil {
				t.Error(err)
			}
			admitted <- g
		}()
		synctest.Wait()
		stalled := b.stalled()
		if len(stalled) != 1 || stalled[0].Conn != c {
			t.Fatalf("%d callers are stalled, want the one that blocks the queue", len(stalled))
		}
		if closed := stalled[0].Abort(); !closed {
			t.Error("the connection was not closed")
		}
		defer runtime.KeepAlive(g) // the close must release it, not the garbage collector
		if g := <-admitted; g == nil {
			t.Fatal("not admitted")
		} else {
			g.Release()
		}
	})
}

// A response that gRPC drops without freeing is refunded when it is garbage collected.
func TestDroppedResponseGivesItsShareBack(t *testing.T) {
	b := NewBudget(1<<20, time.Minute, time.Now)
	func() {
		g, err := b.Acquire(t.Context(), Requester{}, 300<<10, new(Pool))
		if err != nil {
			t.Fatal(err)
		}
		a := NewBuilder(new(Pool), 300<<10)
		a.UseGrant(g, courtesy.Pace{})
		a.Append(make([]byte, 200<<10))
		a.AppendBody(make([]byte, 50<<10))
		r := a.Finish()
		r.bufs[0].Free()
		r.Take()
	}()
	for deadline := time.Now().Add(time.Minute); ; runtime.GC() {
		free, _, grants := b.Usage()
		if free == b.Size() && grants == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d of %d bytes are free, %d grants are held", free, b.Size(), grants)
		}
	}
}
