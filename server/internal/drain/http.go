package drain

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
)

// HTTP tracks the requests and connections of net/http's servers. The zero value is ready, and safe for concurrent
// use.
type HTTP struct {
	requests group

	mu        sync.Mutex
	unused    map[net.Conn]struct{} // have not sent a request yet
	openEnded map[net.Conn]int      // with the number of such requests
}

type connKey struct{}

// Track wraps the handler and the hooks of a server that is not serving yet.
func (h *HTTP) Track(s *http.Server) {
	if h.unused == nil {
		h.unused, h.openEnded = map[net.Conn]struct{}{}, map[net.Conn]int{}
	}
	next, connContext, connState := s.Handler, s.ConnContext, s.ConnState
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.serve(next, w, r) })
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if connContext != nil {
			ctx = connContext(ctx, c)
		}
		return context.WithValue(ctx, connKey{}, c)
	}
	s.ConnState = func(c net.Conn, state http.ConnState) {
		h.setUnused(c, state == http.StateNew)
		if connState != nil {
			connState(c, state)
		}
	}
}

func (h *HTTP) serve(next http.Handler, w http.ResponseWriter, r *http.Request) {
	c, _ := r.Context().Value(connKey{}).(net.Conn)
	switch {
	case r.Header.Get("Upgrade") == "websocket": // net/http does not wait for it; it ends with its gRPC call
	case OpenEnded(r.URL.Path):
		h.addOpenEnded(c, 1)
		defer h.addOpenEnded(c, -1)
	default:
		defer h.requests.begin().End()
	}
	next.ServeHTTP(w, r)
}

func (h *HTTP) setUnused(c net.Conn, unused bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if unused {
		h.unused[c] = struct{}{}
	} else {
		delete(h.unused, c)
	}
}

func (h *HTTP) addOpenEnded(c net.Conn, n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.openEnded[c] += n
	if h.openEnded[c] == 0 {
		delete(h.openEnded, c)
	}
}

// Wait returns when the in-flight requests that are not open-ended have returned, or ctx has ended.
func (h *HTTP) Wait(ctx context.Context) { h.requests.wait(ctx) }

// Disconnect closes the connections that are unused or have an open-ended request. The graceful stop closes the
// others, once their responses are written.
func (h *HTTP) Disconnect() {
	h.mu.Lock()
	defer h.mu.Unlock()
	closeSoon := func(c net.Conn) { go func() { _ = c.Close() }() } // closing TLS writes, and may wait
	for c := range h.unused {
		closeSoon(c)
	}
	for c := range h.openEnded {
		closeSoon(c)
	}
}

// ShutdownHTTP is s.Shutdown, but notices the end of the last connection sooner. That method alone slows down to one
// check in half a second.
func ShutdownHTTP(ctx context.Context, s *http.Server) {
	Until(ctx, func() bool {
		attempt, cancel := context.WithTimeout(ctx, FlushWait)
		defer cancel()
		return !errors.Is(s.Shutdown(attempt), context.DeadlineExceeded)
	})
}
