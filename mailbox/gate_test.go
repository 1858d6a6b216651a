package mailbox

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

func TestGateAddsUpWaits(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var g Gate
		g.Set(3)
		wait.Advance(time.Second)
		g.Add(-2)
		wait.Advance(time.Second)
		if got, want := g.Stats(), (GateStats{1, 3, 2 * time.Second, 4 * time.Second}); got != want {
			t.Errorf("during a wait: %+v, want %+v", got, want)
		}
		g.Set(0)
		wait.Advance(time.Hour)
		if got, want := g.Stats(), (GateStats{0, 3, 2 * time.Second, 4 * time.Second}); got != want {
			t.Errorf("after it: %+v, want %+v", got, want)
		}
	})
}

func TestLeftMessagesWaitOnlyAfterANudge(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := New[int](Config{Capacity: 100})
		s := m.Sender(Wait)
		noError(t, s.Leave(t.Context(), 1))
		wait.Advance(time.Minute)
		if oldest := m.Stats().Oldest; oldest != 0 {
			t.Errorf("a left message has waited for %v", oldest)
		}
		receive(t, m.Receiver())
		if st := m.Stats(); st.Received != 1 || st.WaitTotal != 0 || st.WaitBuckets != [WaitBuckets]uint64{} {
			t.Errorf("a left message was measured: %+v", st)
		}

		noError(t, s.Leave(t.Context(), 2)) // never awaited: only the next one is
		noError(t, s.Send(t.Context(), 3))
		noError(t, s.Leave(t.Context(), 4))
		wait.Advance(time.Second)
		s.Nudge()
		wait.Advance(time.Second)
		if oldest := m.Stats().Oldest; oldest != 2*time.Second {
			t.Errorf("the oldest has waited for %v, want 2s", oldest)
		}
		receive(t, m.Receiver())
		if total := m.Stats().WaitTotal; total != 3*time.Second {
			t.Errorf("total wait %v, want 2s for the sent and 1s for the nudged message", total)
		}
	})
}

func TestTrySendCountsNoRejection(t *testing.T) {
	m := New[int](Config{Capacity: 1})
	noError(t, m.Sender(Wait).TrySend(1))
	if err := m.Sender(Wait).TrySend(2); !errors.Is(err, ErrFull) {
		t.Errorf("TrySend to a full mailbox: %v", err)
	}
	if st := m.Stats(); st.Rejected != 0 || st.Enqueued != 1 {
		t.Errorf("%+v", st)
	}
}

func TestBlockedSendersAreChargedToTheLimitThatHoldsThem(t *testing.T) {
	oneSecond := GateStats{0, 1, time.Second, time.Second}
	for name, c := range map[string]struct {
		config          Config
		release         func(*Mailbox[int], context.CancelFunc)
		capacity, bytes GateStats
	}{
		"capacity, then room": {
			Config{Capacity: 1}, func(m *Mailbox[int], _ context.CancelFunc) { m.SetCapacity(2) }, oneSecond, GateStats{},
		},
		"bytes, then cancelled": {
			Config{Capacity: 9, BytesMax: 10}, func(_ *Mailbox[int], cancel context.CancelFunc) { cancel() },
			GateStats{}, oneSecond,
		},
		"capacity, then closed": {
			Config{Capacity: 1}, func(m *Mailbox[int], _ context.CancelFunc) { m.Close() }, oneSecond, GateStats{},
		},
	} {
		bubble.Test(t, func(t *testing.T) {
			m := NewSized(c.config, func(n int) int { return n })
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			noError(t, m.Sender(Wait).Send(ctx, 8))
			go func() { _ = m.Sender(Wait).Send(ctx, 8) }()
			wait.Advance(time.Second)
			c.release(m, cancel)
			synctest.Wait()
			wait.Advance(time.Hour)
			if st := m.Stats(); st.AtCapacity != c.capacity || st.AtBytesMax != c.bytes {
				t.Errorf("%s: at capacity %+v, at bytes %+v", name, st.AtCapacity, st.AtBytesMax)
			}
		})
	}
}

func TestBatchLimitMeasuresWhatItLeavesBehind(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := New[int](Config{Capacity: 9})
		m.SetBatchMax(1)
		for i := range 3 {
			noError(t, m.Sender(Wait).Send(t.Context(), i))
		}
		for range 3 {
			receive(t, m.Receiver())
			wait.Advance(time.Second)
		}
		if got, want := m.Stats().AtBatchMax, (GateStats{0, 2, 2 * time.Second, 3 * time.Second}); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	})
}
