package web

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"go.uber.org/zap"

	"sluice/internal/calls"
	"sluice/runtime/address"
	"sluice/server/internal/unserved"
)

// adminPath is where what changes the member lies.
const adminPath = "/admin/"

// hosts checks the Host header, which a page that rebinds its DNS name to this server cannot fake.
func (w *Web) hosts(next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.TLS == nil && !w.hostAllowed(r.Host) {
			w.cfg.Logger.Warn("rejecting HTTP request to prevent DNS rebinding attacks", zap.String("host", r.Host))
			unserved.Explain(r.Context(), calls.Host)
			http.Error(rw, fmt.Sprintf("the host %q is not among those of --host-whitelist", r.Host),
				http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(rw, r)
	})
}

// origins applies the rules for foreign pages (CORS).
func (w *Web) origins(next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, adminPath) { // no page of another origin has business there
			next.ServeHTTP(rw, r)
			return
		}
		switch origin := r.Header.Get("Origin"); {
		case slices.Contains(w.cfg.CORS, "*"):
			allowOrigin(rw.Header(), "*")
		case originListed(w.cfg.CORS, origin):
			allowOrigin(rw.Header(), origin)
		}
		if r.Method == http.MethodOptions {
			rw.WriteHeader(http.StatusOK)
			return
		}
		next.ServeHTTP(rw, r)
	})
}

func allowOrigin(h http.Header, origin string) {
	h.Add("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE")
	h.Add("Access-Control-Allow-Origin", origin)
	h.Add("Access-Control-Allow-Headers", "accept, content-type, authorization")
}

// hostAllowed compares the host without its port.
func (w *Web) hostAllowed(host string) bool {
	if slices.Contains(w.cfg.HostWhitelist, "*") {
		return true
	}
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	host = address.Host(host)
	return slices.ContainsFunc(w.cfg.HostWhitelist, func(allowed string) bool { return address.Host(allowed) == host })
}

func originListed(allowed []string, origin string) bool {
	return slices.ContainsFunc(allowed, func(a string) bool { return address.SameURL(a, origin) })
}

// betaPath serves the old prefix of the gateway.
func betaPath(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path, old := strings.CutPrefix(r.URL.Path, "/v3beta/"); old {
			r = r.Clone(r.Context())
			r.URL.Path = "/v3/" + path
		}
		next.ServeHTTP(w, r)
	})
}
