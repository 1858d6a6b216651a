package diagnosis

import (
	"net/http"
	"slices"
	"strings"

	"sluice/runtime/settings"
	"sluice/server/access/caller"
	"sluice/server/config"
	"sluice/server/features/diagnosis/statuspage"
)

// noLoginHeader tells the page why a login cannot work at its address. It shows that text instead of the form.
const noLoginHeader = "Sluice-No-Login"

// pipelinePage serves the pipeline page.
func (d *diagnosis) pipelinePage() http.Handler {
	page := d.pipeline.Handler()
	data := d.Audit.HTTP(page)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if reason := d.noLoginReason(r); reason != "" && w.Header().Get(noLoginHeader) == "" {
			w.Header().Set(noLoginHeader, reason)
		}
		if r.URL.Path != statuspage.PagePath && r.URL.Path != statuspage.RunbooksPath {
			data.ServeHTTP(w, r)
		} else {
			page.ServeHTTP(w, r)
		}
	})
}

// noLoginReason says why the page's login would fail on a client URL whatever the password, or returns "".
func (d *diagnosis) noLoginReason(r *http.Request) string {
	c := d.Config
	name, _ := caller.CertificateName(r.Context())
	switch {
	case c.ClientTLS.ClientCertAuth && name != "":
		return "Your client certificate names a user without the root role."
	case !c.EnableGateway:
		return "A login needs --enable-grpc-gateway."
	case c.TokenKind == "" || c.TokenKind == "jwt" && c.TokenOptions["priv-key"] == "":
		return "This member issues no tokens: see --auth-token."
	}
	return ""
}

// bypassesCertificates reports whether the page would show a caller without a certificate what only clients may see,
// although the operator has not asked for that. With authentication, the page needs a role on every URL.
func (d *diagnosis) bypassesCertificates(r *http.Request) bool {
	c := d.Config
	required := (c.ClientTLS.ClientCertAuth || c.ClientTLS.TrustedCAFile != "") &&
		slices.ContainsFunc(slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs), config.Secure)
	return required && r.TLS == nil && c.Origin("metrics-page") == settings.FromDefault &&
		!d.authEnabled()
}

// metricsPages guards the pipeline page among the pages of the metrics URLs.
func (d *diagnosis) metricsPages(pages http.Handler) http.Handler {
	withPage := d.Config.Bool("metrics-page")
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/" && !strings.HasPrefix(r.URL.Path, statuspage.PagePath):
			pages.ServeHTTP(w, r)
		case withPage && d.bypassesCertificates(r):
			http.Error(w, "Clients need a certificate, so open the page on a client URL, or give --metrics-page=true.",
				http.StatusForbidden)
		case withPage:
			w.Header().Set(noLoginHeader, "A metrics URL has no login: open the page on a client URL.")
			pages.ServeHTTP(w, r.WithContext(caller.WithTLS(r.Context(), r.TLS)))
		default:
			http.NotFound(w, r)
		}
	})
}
