// Package browser recognizes the requests that a web page of another site makes through a visitor's browser. Such a
// page can reach whatever the visitor can, including the loopback address.
package browser

import (
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

// Foreign reports whether a page of another origin has made the request.
func Foreign(r *http.Request) bool {
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" { // also right behind a proxy that rewrites Host
		return site != "same-origin" && site != "none"
	}
	origin := r.Header.Get("Origin")
	if origin == "" || isLibraryHandshake(r) {
		return false
	}
	// The scheme is not compared, because a proxy may terminate TLS.
	u, err := url.Parse(origin)
	return err != nil || u.Host == "" || !strings.EqualFold(u.Host, r.Host)
}

func isHandshake(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.EqualFold(r.Header.Get("Upgrade"), "websocket")
}

// isLibraryHandshake reports whether a program is opening a websocket. Many libraries derive an Origin from the URL,
// which differs from Host behind a reverse proxy. A page can change no header of a handshake, so one sign of a browser
// is enough. The Fetch standard makes browsers add Pragma, whatever their user agent and language are set to.
func isLibraryHandshake(r *http.Request) bool {
	return isHandshake(r) && !Sent(r) && r.Header.Get("Pragma") == "" && r.Header.Get("Sec-Fetch-Mode") == ""
}

// Sent reports whether a browser has sent the request. Browsers add an Origin to every method except GET and HEAD.
// Those two are judged by other headers, because websocket libraries send an Origin too.
func Sent(r *http.Request) bool {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return r.Header.Get("Origin") != ""
	}
	// A page may replace User-Agent, but cannot remove Accept-Language. Node's fetch sends that too, along with
	// Sec-Fetch-Mode, which a page cannot set and a browser omits for a rebindable name.
	_, hasLanguage := r.Header["Accept-Language"]
	return strings.HasPrefix(r.UserAgent(), "Mozilla/") || hasLanguage && r.Header.Get("Sec-Fetch-Mode") == ""
}

// Rebindable reports whether the request may come from a page whose owner has pointed its DNS name at this server. The
// browser then takes the server for the page's own origin.
func Rebindable(r *http.Request) bool {
	// Browsers send Sec-Fetch-Site only over TLS or to loopback names, and a page cannot set it.
	secure := r.TLS != nil || r.Header.Get("Sec-Fetch-Site") != ""
	// Chromium omits that header from a handshake. A secure page cannot open a websocket without TLS, although it can
	// submit a form.
	secure = secure || isHandshake(r) && strings.HasPrefix(r.Header.Get("Origin"), "https:")
	host := (&url.URL{Host: r.Host}).Hostname()
	_, err := netip.ParseAddr(host)
	return !secure && Sent(r) && err != nil && strings.Contains(host, ".") // nobody can register a name without a dot
}

// ListedForm returns an origin in the form that --cors needs. Browsers leave out a scheme's default port.
func ListedForm(origin string) string {
	u, err := url.Parse(origin)
	switch {
	case err != nil || u.Port() != "" || u.Host == "" || u.Path != "":
		return origin
	case u.Scheme == "http":
		return origin + ":80"
	case u.Scheme == "https":
		return origin + ":443"
	}
	return origin
}

// Refuse serves next to programs only.
func Refuse(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if Sent(r) {
			http.Error(w, "this address does not serve browsers", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
