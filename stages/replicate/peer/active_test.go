package peer

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice/tests/testkit/wait"
)

// beforeStreams calls admit for each request for a stream, and refuses the request if it returns false.
func beforeStreams(admit func() bool) option {
	return func(_ *Config, s *httptest.Server) {
		inner := s.Config.Handler
		s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/raft/stream/") && !admit() {
				http.Error(w, "refused", http.StatusBadGateway)
				return
			}
			inner.ServeHTTP(w, r)
		})
	}
}

// dialledBy waits until the member id has connected both of its streams to n.
func dialledBy(t *testing.T, n *node, id uint64) {
	t.Helper()
	wait.For(t, "the peer's streams", func() bool {
		for _, st := range n.Status() {
			if st.ID == id {
				return st.Writing == int(kinds)
			}
		}
		return false
	})
}

// A new member can be ready before the others have dialled it, and scripts count the five seconds before the next
// membership change from then.
func TestConnectionCountsFromThePeersDialIfOursIsLater(t *testing.T) {
	held := newPostCounter(t)
	// The election timeout limits a dial.
	a := newNode(t, 0xa, longTimeouts, func(c *Config, _ *httptest.Server) { c.ElectionTimeout = patience })
	b := newNode(t, 0xb, longTimeouts, beforeStreams(func() bool {
		held.pass()
		return true
	}))
	began := time.Now()
	join(a, b)
	dialledBy(t, a, b.id)
	dialled := time.Now()
	if since := a.ActiveSince(b.id); !since.IsZero() {
		t.Errorf("the peer is active since %v, although nothing can be read from it", since)
	}

	held.open()
	connected(t, a, b)
	if since := a.ActiveSince(b.id); since.Before(began) || since.After(dialled) {
		t.Errorf("the peer is active since %v, but dialled between %v and %v", since, began, dialled)
	}
}

func TestConnectionDoesNotCountTheTimeInWhichOurDialsFailed(t *testing.T) {
	var admitted atomic.Bool
	var refusals atomic.Int64
	a := newNode(t, 0xa, longTimeouts)
	b := newNode(t, 0xb, longTimeouts, beforeStreams(func() bool {
		if admitted.Load() {
			return true
		}
		refusals.Add(1)
		return false
	}))
	join(a, b)
	dialledBy(t, a, b.id)
	// With one more attempt than there are streams, one of them has seen a refusal and has dialled again.
	enough := refusals.Load() + int64(kinds) + 1
	wait.For(t, "refusals", func() bool { return refusals.Load() >= enough })

	healed := time.Now()
	admitted.Store(true)
	connected(t, a, b)
	if since := a.ActiveSince(b.id); since.Before(healed) {
		t.Errorf("the peer is active since %v, but could not be dialled until %v", since, healed)
	}
}

func TestConnectionStartsAgainAfterItsStreamsWereLost(t *testing.T) {
	a, b := newNode(t, 0xa, longTimeouts), newNode(t, 0xb, longTimeouts)
	join(a, b)
	connected(t, a, b)
	// The peer dials again while the connection is up. That must not count for the next connection.
	a.known.Load().find(b.id).detachAll()
	connected(t, a, b)

	// One stream can return before the other has ended, and the connection then holds.
	lost := time.Now()
	first := a.ActiveSince(b.id)
	wait.For(t, "a new connection", func() bool {
		b.known.Load().find(a.id).detachAll()
		since := a.ActiveSince(b.id)
		if since.IsZero() || since.Equal(first) {
			return false
		}
		if since.Before(lost) {
			t.Errorf("the peer is active since %v, but its streams were lost after %v", since, lost)
		}
		return true
	})
}
