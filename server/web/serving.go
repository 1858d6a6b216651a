package web

import (
	"net/http"

	"sluice/server/serving"
)

// closeWhileImpaired makes HTTP/1 clients reconnect, because they may have one address for all members.
func (w *Web) closeWhileImpaired(next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 1 && w.facts.Impaired() {
			rw.Header().Set("Connection", "close")
		}
		next.ServeHTTP(rw, r)
	})
}

// leavesCallsToOthers reports whether this member refuses calls while other members serve.
func (w *Web) leavesCallsToOthers() bool {
	return w.facts.Impaired() && w.cfg.ServedElsewhere != nil && w.cfg.ServedElsewhere()
}

// unlessFenced guards a peer request that is answered from local state. Peers treat status 503 like no response: they
// ask another member or wait for the next leader.
func (w *Web) unlessFenced(next http.HandlerFunc) http.HandlerFunc {
	return func(rw http.ResponseWriter, r *http.Request) {
		if err := w.facts.Err(serving.Fenced); err != nil {
			http.Error(rw, err.Error(), http.StatusServiceUnavailable)
			return
		}
		next(rw, r)
	}
}
