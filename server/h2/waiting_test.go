package h2_test

import (
	"bytes"
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"

	"sluice/server/h2"
)

const (
	windowBytes = 256 << 10 // of a request, which a client may send unasked
	hugeBytes   = 4*windowBytes - 100
)

// eventually waits until the budget is in the given state.
func (b *testBudget) eventually(t *testing.T, withheld, parked int) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
		_, w, p := b.State()
		if w == withheld && p == parked {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d requests are withheld and %d wait for a slot, want %d and %d", w, p, withheld, parked)
		}
	}
}

func (b *testBudget) mustDrain(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
		used, withheld, parked := b.State()
		if used == 0 && withheld+parked == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d bytes are still counted, and %d requests wait", used, withheld+parked)
		}
	}
}

// announceHuge sends the length of a request that exceeds its window.
func (u *uploader) announceHuge() (id uint32) {
	id = u.start(envelope(0, u.message(hugeBytes))[:5])
	u.sync()
	return id
}

func mustEcho(t *testing.T, c *grpc.ClientConn, size int, options ...grpc.CallOption) {
	t.Helper()
	value := bytes.Repeat([]byte("0123456789"), size/10)
	got, err := call(t, c, "Echo", &bytesValue{Value: value}, options...)
	if err != nil || !bytes.Equal(got.Value, value) {
		t.Errorf("echo of %d bytes: %v", size, err)
	}
}

// The requests exceed the budget, and the client interleaves their frames.
func TestBurstOfLargeRequestsWaitsForTheBudget(t *testing.T) {
	for _, connections := range []int{1, 5} {
		budget := newBudget(time.Hour)
		budget.limit.Store(8 << 20)
		s := native(t, budget.option)
		var calls sync.WaitGroup
		for range connections {
			c := s.dial(t)
			for range 10 / connections {
				calls.Go(func() { mustEcho(t, c, hugeBytes) })
			}
			for range 5 / connections {
				calls.Go(func() { mustEcho(t, c, windowBytes+10) })
			}
		}
		calls.Wait()
		budget.mustDrain(t)
	}
}

func TestSlowUploadersDoNotBlockOtherClients(t *testing.T) {
	const uploaders, each = 6, 4 // they announce more than the budget
	budget := newBudget(time.Hour)
	budget.limit.Store(20 << 20)
	s := native(t, budget.option)
	var slow []*uploader
	for range uploaders {
		u := newUploader(t, s)
		for range each {
			u.announceHuge() // its small calls still get through
		}
		slow = append(slow, u)
	}
	if _, withheld, _ := budget.State(); withheld == 0 {
		t.Fatal("no request is withheld")
	}
	c := s.dial(t)
	var calls sync.WaitGroup
	for range 4 {
		calls.Go(func() { mustEcho(t, c, hugeBytes) })
	}
	calls.Wait()
	for _, u := range slow {
		u.must(u.conn.Close())
	}
	budget.mustDrain(t)
}

func TestWithheldRequestGetsNoWindowAndIsNoStall(t *testing.T) {
	budget := newBudget(time.Hour)
	budget.limit.Store(hugeBytes + windowBytes)
	s := native(t, budget.option)
	first, second := newUploader(t, s), newUploader(t, s)
	first.announceHuge()
	budget.CheckUploads(20) // nobody else needs the memory
	first.sync()

	data := envelope(0, second.message(hugeBytes))
	id := second.start(data[:windowBytes])
	second.must(second.WritePing(false, [8]byte{}))
	if granted := second.awaitWindow(id); granted {
		t.Fatal("the window was opened although the budget is full")
	}
	budget.CheckUploads(5)
	if got := <-budget.stalled; got.String() != first.conn.LocalAddr().String() {
		t.Errorf("%v was reported as stalled, want %v", got, first.conn.LocalAddr())
	}
	if granted := second.awaitWindow(id); !granted {
		t.Fatal("the window stayed closed")
	}
	second.finish(id, data[windowBytes:], accepted)
	budget.mustDrain(t)
}

// awaitWindow reads until the stream's window is opened or a ping is acknowledged.
func (u *uploader) awaitWindow(id uint32) (granted bool) {
	for {
		f, err := u.ReadFrame()
		u.must(err)
		switch f := f.(type) {
		case *http2.WindowUpdateFrame:
			if f.StreamID == id {
				return true
			}
		case *http2.PingFrame:
			return false
		}
	}
}

type queuedKey struct{}

// heldWrites treats Echo and Settled as writes, and runs one of each size at a time. Their handlers wait for proceed.
type heldWrites struct {
	*testBudget
	*served
	started chan bool // whether the write has waited
	proceed chan struct{}
}

func holdWrites(t *testing.T, limit int64) *heldWrites {
	h := &heldWrites{started: make(chan bool, 100), proceed: make(chan struct{})}
	isWrite := func(method string, _ []byte) bool {
		return strings.HasSuffix(method, "/Echo") || strings.HasSuffix(method, "/Settled")
	}
	h.testBudget = newBudgetWith(time.Hour, &h2.WriteLimit{
		IsWrite: isWrite, BytesMax: 1,
		Queued: func(ctx context.Context) context.Context { return context.WithValue(ctx, queuedKey{}, true) },
	})
	h.limit.Store(limit)
	h.served = native(t, h.option, func(c *h2.Config) {
		c.Unary = func(ctx context.Context, m any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			if isWrite(info.FullMethod, nil) {
				h.started <- ctx.Value(queuedKey{}) != nil
				select {
				case <-h.proceed:
				case <-ctx.Done():
				}
			}
			return next(ctx, m)
		}
	})
	return h
}

// put sends a complete request.
func (u *uploader) put(size int, headers ...string) (id uint32) {
	id = u.start(envelope(0, u.message(size)), headers...)
	u.must(u.WriteData(id, true, nil))
	return id
}

func TestWritesWaitForASlotWhileOtherCallsPass(t *testing.T) {
	h := holdWrites(t, 4<<20)
	c := h.dial(t)
	var calls sync.WaitGroup
	for _, size := range []int{largeBytes, 100} { // the small one does not wait for the large ones
		for range 3 {
			calls.Go(func() { mustEcho(t, c, size) })
		}
		if waited := <-h.started; waited {
			t.Error("the first write is marked as queued")
		}
	}
	calls.Go(func() { mustEcho(t, c, largeBytes, grpc.UseCompressor("gzip")) })
	h.eventually(t, 0, 5)
	if _, err := call(t, c, "Big", numbered(10)); err != nil {
		t.Errorf("a read beside the writes: %v", err)
	}
	close(h.proceed)
	for range 5 {
		if waited := <-h.started; !waited {
			t.Error("a write that waited is not marked as queued")
		}
	}
	calls.Wait()
	h.mustDrain(t)
}

func TestWaitingWritesOfConnectionsTakeTurns(t *testing.T) {
	h := holdWrites(t, 1<<20)
	flood, other := newUploader(t, h.served), newUploader(t, h.served)
	for range 10 {
		flood.put(100)
	}
	h.eventually(t, 0, 9)
	id := other.put(100)
	h.eventually(t, 0, 10)
	for range 3 {
		h.proceed <- struct{}{}
	}
	if got := other.outcome(id); got != accepted {
		t.Errorf("the other client's write: %s", got)
	}
}

func TestWaitingWriteEndsWithItsCallAndNeverRuns(t *testing.T) {
	for _, size := range []int{100, largeBytes} {
		h := holdWrites(t, 1<<20)
		running, u := newUploader(t, h.served), newUploader(t, h.served)
		running.put(size)
		<-h.started
		if got := u.outcome(u.put(size, "grpc-timeout", "20m")); got != "RST CANCEL" {
			t.Errorf("a write past its deadline: %s", got)
		}
		cancelled := u.put(size)
		u.put(size)
		h.eventually(t, 0, 2)
		u.must(u.WriteRSTStream(cancelled, http2.ErrCodeCancel))
		h.eventually(t, 0, 1)
		u.must(u.conn.Close())
		h.eventually(t, 0, 0)
		close(h.proceed)
		h.mustDrain(t)
		if n := len(h.started); n > 0 {
			t.Errorf("%d withdrawn writes have run", n)
		}
	}
}

func TestFloodOfSmallWritesIsRefusedBeforeOtherClients(t *testing.T) {
	const size, counted = 1024, 3 << 10
	h := holdWrites(t, 8*counted)
	flood, other := newUploader(t, h.served), newUploader(t, h.served)
	for range 1 + 6 { // one runs, and the others fill three quarters
		flood.put(size)
	}
	if got := flood.outcome(flood.put(size)); got != refused {
		t.Errorf("a write beyond the budget: %s", got)
	}
	id := other.put(size)
	h.eventually(t, 0, 7)
	close(h.proceed)
	if got := other.outcome(id); got != accepted {
		t.Errorf("the other client's write: %s", got)
	}
	h.mustDrain(t)
}
