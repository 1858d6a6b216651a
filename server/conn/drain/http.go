package drain

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync"
)

// HTTP tracks the requests and connections of net/http's servers. The zero value is ready, and safe for concurrent
// use.
type HTTP struct {
	requests group

	ended context.Context // done after Disconnect; set by Track
	end   context.CancelFunc

	mu     sync.Mutex
	unused map[net.Conn]struct{} // have not sent a request yet
}

// Track wraps the handler and the hooks of a server that is not serving yet.
func (h *HTTP) Track(s *http.Server) {
	if h.unused == nil {
		h.unused = map[net.Conn]struct{}{}
		h.ended, h.end = context.WithCancel(context.Background())
	}
	next, connState := s.Handler, s.ConnState
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.serve(next, w, r) })
	s.ConnState = func(c net.Conn, state http.ConnState) {
		h.setUnused(c, state == http.StateNew)
		if connState != nil {
			connState(c, state)
		}
	}
}

func (h *HTTP) serve(next http.Handler, w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Header.Get("Upgrade") == "websocket": // net/http does not wait for it; it ends with its gRPC call
	case !OpenEnded(r.URL.Path):
		defer h.requests.begin().End()
	case strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc"):
		h.serveOpenEndedGRPC(next, w, r)
		return
	}
	next.ServeHTTP(w, r)
}

// serveOpenEndedGRPC serves a call that Disconnect cancels. The call then stays open until its connection is closed,
// because clients do not retry one that ends without a status.
func (h *HTTP) serveOpenEndedGRPC(next http.Handler, w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stop := context.AfterFunc(h.ended, cancel)
	next.ServeHTTP(w, r.WithContext(ctx))
	if !stop() {
		<-r.Context().Done()
	}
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

// Wait returns when the in-flight requests that are not open-ended have returned, or ctx has ended.
func (h *HTTP) Wait(ctx context.Context) { h.requests.wait(ctx) }

// Disconnect closes the unused connections and cancels the open-ended gRPC calls. An open-ended JSON request ends with
// its in-process call.
func (h *HTTP) Disconnect() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.end != nil {
		h.end()
	}
	for c := range h.unused {
		go func() { _ = c.Close() }() // closing TLS writes, and may wait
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
