package announce

import (
	"context"
	"errors"
	"testing"
	"time"

	"sluice/internal/version"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// link is a Network on which every call reaches the same board, or nobody.
type link struct {
	to        *Board
	connected bool
}

func (l *link) Members() *members.Table { return nil }

func (l *link) ActiveSince(uint64) time.Time {
	if l.connected {
		return time.Now()
	}
	return time.Time{}
}

func (l *link) Call(_ context.Context, _ uint64, _ string, request []byte) ([]byte, error) {
	if l.to == nil {
		return nil, errors.New("connection refused")
	}
	return l.to.Serve(request)
}

func newBoard(id uint64, network Network) *Board {
	return New(worker.Env{ID: id, Election: time.Second},
		Config{Network: network, Role: Standby, Applied: func() uint64 { return 7 }})
}

func TestPeerStatusExpires(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		peer := newBoard(2, nil)
		peer.Update(func(s *Status) { s.Fenced = true })
		b := newBoard(1, &link{to: peer})
		if _, err := b.Fetch(t.Context(), 2); err != nil {
			t.Fatal(err)
		}
		wait.Advance(freshPolls * time.Second)
		s, ok := b.Peer(2)
		if !ok || !s.Fenced || s.Role != Standby || s.Applied != 7 || s.ApplyVersion != version.Apply {
			t.Errorf("got %+v, %t", s, ok)
		}
		wait.Advance(time.Nanosecond)
		if s, ok := b.Peer(2); ok {
			t.Errorf("a stale status is still valid: %+v", s)
		}
	})
}

func TestStatusFromAnotherMemberAtTheSameURLIsRejected(t *testing.T) {
	b := newBoard(1, &link{to: newBoard(3, nil)})
	if s, err := b.Fetch(t.Context(), 2); err == nil {
		t.Errorf("member 3 responded for member 2: %+v", s)
	}
}

func TestSilenceCountsPollsAndNotPauses(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := &link{}
		b := newBoard(1, network)
		others := []members.Member{{ID: 2}}
		for _, want := range []time.Duration{0, time.Second, 2 * time.Second} {
			b.poll(t.Context(), others)
			if got, ok := b.Local().Silence[2]; !ok || got != want {
				t.Errorf("silence is %v, %t, want %v", got, ok, want)
			}
			wait.Advance(time.Hour)
		}
		network.connected = true // like etcd, which announces nothing
		b.poll(t.Context(), others)
		if got := b.Local().Silence; len(got) != 0 {
			t.Errorf("a connected peer counts as silent: %v", got)
		}
	})
}

func TestAPeerThatRespondsWithoutAConnectionIsLacking(t *testing.T) {
	network := &link{to: newBoard(2, nil)}
	b := newBoard(1, network)
	for i, step := range []struct {
		connected bool
		lacks     int
	}{{false, 0}, {false, 1}, {true, 0}, {false, 0}} {
		network.connected = step.connected
		b.poll(t.Context(), []members.Member{{ID: 2}})
		if len(b.Local().Lacks) != step.lacks {
			t.Errorf("poll %d: %+v", i, b.Local())
		}
	}
}
