package member

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice/runtime"
	"sluice/stages/propose"
)

// writer puts growing numbers under one key until it is refused.
type writer struct {
	key        string
	sent, sure int
}

// write runs the writer. each is called after every acknowledged put.
func (w *writer) write(t *testing.T, m *Member, value string, each func()) {
	for {
		w.sent++
		r, err := m.Propose(context.Background(), request(w.key, strconv.Itoa(w.sent)+value), propose.Client)
		if err != nil {
			if !errors.Is(err, propose.ErrStopped) {
				t.Errorf("%s: put %d: %v", w.key, w.sent, err)
			}
			return
		}
		if r.Err != nil {
			t.Errorf("%s: put %d: %v", w.key, w.sent, r.Err)
		}
		w.sure = w.sent
		each()
	}
}

// check finds what the writer knows to be there.
func (w *writer) check(t *testing.T, m *Member) {
	t.Helper()
	have := 0
	if v := get(m, w.key); v != "" {
		digits, _, _ := strings.Cut(v, "-")
		have, _ = strconv.Atoi(digits)
	}
	if have < w.sure || have > w.sent {
		t.Errorf("%s: found %d, acknowledged %d, sent %d", w.key, have, w.sure, w.sent)
	}
}

// failing runs writers against a member until something that arm did has stopped it, and returns how it
// ended. Then it looks whether the next life, on a sound disk, has all that was acknowledged.
func failing(t *testing.T, cfg Config, disk *faultyDisk, arm func(m *Member)) *runtime.StageError {
	t.Helper()
	m := run(t, cfg)
	writers := []*writer{{key: "a"}, {key: "b"}, {key: "c"}, {key: "d"}}
	var clients sync.WaitGroup
	var acknowledged atomic.Int64
	value := "-" + strings.Repeat("v", 1000)
	for _, w := range writers {
		clients.Go(func() {
			w.write(t, m, value, func() {
				if acknowledged.Add(1) == 100 {
					arm(m)
				}
			})
		})
	}
	select {
	case <-m.Done():
	case <-time.After(time.Minute):
		_ = m.Stop(context.Background())
		t.Fatal("the member did not stop")
	}
	clients.Wait() // nobody is left waiting
	if err := m.Barrier(t.Context(), nil); !errors.Is(err, propose.ErrStopped) {
		t.Errorf("a barrier after the failure: %v", err)
	}
	if _, err := m.Propose(t.Context(), request("late", "v"), propose.System); !errors.Is(err, propose.ErrStopped) {
		t.Errorf("a put after the failure: %v", err)
	}
	var failure *runtime.StageError
	if err := m.Stop(t.Context()); !errors.As(err, &failure) {
		t.Fatalf("Stop: %v, want a StageError", err)
	}
	if err := m.Stop(t.Context()); !errors.Is(err, failure) {
		t.Errorf("the second Stop: %v", err)
	}
	if !errors.Is(m.Err(), failure) {
		t.Errorf("Err: %v", m.Err())
	}
	disk.heal()
	m = run(t, cfg)
	for _, w := range writers {
		w.check(t, m)
	}
	put(t, m, "after", "v")
	stop(t, m)
	return failure
}
