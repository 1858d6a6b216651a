package web

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"

	"sluice/internal/calls"
	"sluice/internal/text"
	"sluice/runtime/address"
	"sluice/server/access/browser"
	"sluice/server/conn/unserved"
)

// adminPath is where what changes the member lies.
const adminPath = "/admin/"

// hosts checks the Host header, which a page that rebinds its DNS name to this server cannot fake.
func (w *Web) hosts(next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.TLS == nil && !w.hostAllowed(r.Host) {
			w.cfg.Logger.Warn("rejecting HTTP request to prevent DNS rebinding attacks", zap.String("host", text.Clip(r.Host)))
			unserved.Explain(r.Context(), calls.Host)
			http.Error(rw, fmt.Sprintf("the host %q is not among those of --host-whitelist", r.Host),
				http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(rw, r)
	})
}

// names refuses a browser that has reached the member under an unknown DNS name, which may be a foreign page's own.
// With authentication, such a page lacks credentials.
func (w *Web) names(next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if !isProbe(r.URL.Path) && browser.Rebindable(r) && !w.knowsName(r.Host) && !w.cfg.Member.AuthEnabled() {
			origin := r.Header.Get("Origin")
			if !hostListed([]string{hostOf(origin)}, r.Host) { // otherwise it has the port that a proxy may have dropped
				origin = "http://" + r.Host
			}
			w.refusePage(rw, r, origin, "a browser may not use this host name without TLS or authentication", "")
			return
		}
		next.ServeHTTP(rw, r)
	})
}

// knowsName reports whether the operator has named a host. One that is missing from --host-whitelist never gets here.
// Ports and schemes do not count, because a proxy may change them.
func (w *Web) knowsName(host string) bool {
	names := func(origin string) bool { return origin == "*" || hostListed([]string{hostOf(origin)}, host) }
	return !slices.Contains(w.cfg.HostWhitelist, "*") || hostListed(w.cfg.AdvertisedHosts, host) ||
		slices.ContainsFunc(w.cfg.CORS, names)
}

// hostOf returns the host of an HTTP origin without its port, or "" for any other origin.
func hostOf(origin string) string {
	u, err := url.Parse(origin)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" {
		return ""
	}
	return u.Hostname()
}

// isProbe reports whether path is for monitoring services, many of which call themselves browsers.
func isProbe(path string) bool {
	first, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	return slices.Contains([]string{"health", "livez", "readyz", "metrics", "version"}, first)
}

// origins refuses the pages of other origins unless --cors lists them. Withholding the CORS headers would not be
// enough: a browser sends a simple POST or opens a websocket without asking.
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
		case origin != "" && browser.Foreign(r):
			w.refusePage(rw, r, origin, "requests from the pages of other origins are refused",
				". If a reverse proxy serves both the page and this request, let it forward the Host header with its port")
			return
		}
		if r.Method == http.MethodOptions {
			rw.WriteHeader(http.StatusOK)
			return
		}
		next.ServeHTTP(rw, r)
	})
}

// refusePage also logs the remedy, because a browser hides the response from a foreign page.
func (w *Web) refusePage(rw http.ResponseWriter, r *http.Request, origin, reason, alternative string) {
	unserved.Explain(r.Context(), calls.Host)
	origin = text.Clip(origin)
	remedy := fmt.Sprintf("to allow it, list %q in --cors%s", browser.ListedForm(origin), alternative)
	if hostOf(origin) == "" { // a local file, a sandboxed frame or an extension
		remedy = "serve the page over HTTP or HTTPS, and list that origin in --cors"
	}
	if w.refused.add(origin) {
		w.cfg.Logger.Warn("refused a web page", zap.String("origin", origin), zap.String("reason", reason),
			zap.String("remedy", remedy))
	}
	http.Error(rw, reason+"; "+remedy, http.StatusForbidden)
}

// refusedOriginsMax bounds an originSet, which then starts again.
const refusedOriginsMax = 256

// originSet has the origins whose refusal has been logged.
type originSet struct {
	mu      sync.Mutex
	origins []string
}

// add reports whether origin is new.
func (s *originSet) add(origin string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(s.origins, origin) {
		return false
	}
	s.origins = append(s.origins[:len(s.origins)%refusedOriginsMax], strings.Clone(origin))
	return true
}

func allowOrigin(h http.Header, origin string) {
	h.Add("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE")
	h.Add("Access-Control-Allow-Origin", origin)
	h.Add("Access-Control-Allow-Headers", "accept, content-type, authorization")
}

func (w *Web) hostAllowed(host string) bool {
	return slices.Contains(w.cfg.HostWhitelist, "*") || hostListed(w.cfg.HostWhitelist, host)
}

// hostListed compares the host without its port.
func hostListed(list []string, host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	host = address.Host(host)
	return slices.ContainsFunc(list, func(allowed string) bool { return address.Host(allowed) == host })
}

func originListed(allowed []string, origin string) bool {
	origin = browser.ListedForm(origin)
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
