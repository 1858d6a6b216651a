package web

import (
	"net/http"

	"sluice/runtime"
)

// fenceable is a Member that can be fenced.
type fenceable interface {
	// Fenced returns an error while the member's data cannot be trusted.
	Fenced() error
}

// The daemon's Member embeds this type. A changed signature would otherwise disable the check silently.
var _ fenceable = (*runtime.Member)(nil)

// fenced returns the error of a fenced member, or nil.
func (w *Web) fenced() error {
	if m, ok := w.cfg.Member.(fenceable); ok {
		return m.Fenced()
	}
	return nil
}

// unlessFenced guards a peer request that is answered from local state. Peers treat status 503 like no response: they
// ask another member or wait for the next leader.
func (w *Web) unlessFenced(next http.HandlerFunc) http.HandlerFunc {
	return func(rw http.ResponseWriter, r *http.Request) {
		if err := w.fenced(); err != nil {
			http.Error(rw, err.Error(), http.StatusServiceUnavailable)
			return
		}
		next(rw, r)
	}
}
