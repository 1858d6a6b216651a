package statuspage

import (
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"sluice/internal/httpmethod"
	"sluice/runtime/settings"
	"sluice/server/access/browser"
	"sluice/server/access/privilege/hide"
	"sluice/server/features/diagnosis/rules"
	"sluice/server/features/diagnosis/runbooks"
)

// The paths that Handler serves.
const (
	PagePath     = "/pipeline"
	JSONPath     = "/pipeline.json"
	RunbooksPath = "/pipeline/runbooks"
	// These two are like their namesakes below /admin/, but name no keys, so the metrics URLs can serve them.
	TopPath       = "/pipeline/top"
	IncidentsPath = "/pipeline/incidents"
)

var (
	//go:embed page/page.html
	pageHTML string
	//go:embed page/page.css
	pageCSS string
	//go:embed page/*.js
	scripts embed.FS
)

// page is the page in one piece, with the policy that lets nothing but this piece run.
type page struct {
	text   []byte
	policy string
}

// newPage puts style and script into the page. Both are named by their hashes: what is not of this program is neither
// run nor loaded, from wherever it comes.
func newPage() page {
	thresholds := fmt.Sprintf("const SLOW = %d, STUCK = %d, FULL = %d, FULL_SHARE = %g, QUOTA_WARN = %g;\n",
		rules.SlowAbove.Microseconds(), rules.StuckAbove.Microseconds(), rules.TinyMailbox,
		rules.FullMailboxShare, rules.QuotaWarn)
	script := joinScripts("words") + thresholds + settingDefaults() + joinScripts("fetch", "login", "levels", "findings",
		"capacity", "map", "steps", "chart", "history", "minute", "table", "settings", "lists", "top", "advice", "memory",
		"health", "usage", "quotas", "views", "page")
	text := strings.Replace(pageHTML, "/*style*/", pageCSS, 1)
	text = strings.Replace(text, "/*script*/", script, 1)
	return page{[]byte(text), "default-src 'none'; connect-src 'self'; img-src data:; style-src " + hash(pageCSS) +
		"; script-src " + hash(script) + "; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"}
}

// settingDefaults declares the defaults of the settings that the page lists, spelled as members report their values.
func settingDefaults() string {
	defaults := map[string]string{}
	for s := range settings.All() {
		if s.Tunable && s.Type.Numeric() {
			defaults[s.Name] = s.Type.Format(s.DefaultNumber())
		}
	}
	object, _ := json.Marshal(defaults) // strings only
	return "const DEFAULTS = " + string(object) + ";\n"
}

func joinScripts(names ...string) (joined string) {
	for _, name := range names {
		script, err := scripts.ReadFile("page/" + name + ".js")
		if err != nil {
			panic(err) // the files are embedded
		}
		joined += string(script)
	}
	return joined
}

func hash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}

// Handler serves the page and its figures. It is to stand outside of what lets foreign pages in (CORS).
func (p *Pipeline) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc(PagePath, p.servePage)
	mux.Handle(JSONPath, p.guarded(http.HandlerFunc(p.serveJSON)))
	for path, query := range p.cfg.Queries {
		mux.Handle(path, p.guarded(query))
	}
	mux.HandleFunc(RunbooksPath, runbooks.Serve)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		if !httpmethod.Only(http.MethodGet, w, r) {
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// servePage needs no token: there are no figures in it.
func (p *Pipeline) servePage(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Origin") != "" && browser.Foreign(r) { // a link from elsewhere has no Origin
		refuseForeign(w)
		return
	}
	page := p.page()
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", page.policy)
	_, _ = w.Write(page.text) // who has left needs no page
}

func (p *Pipeline) serveJSON(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, p.Cluster(r.Context()))
}

// noLoginBehindPassword replaces the login form, whose token could not reach the member.
const noLoginBehindPassword = "A login cannot pass a proxy that asks for a password, because both need the " +
	"Authorization header. Let the proxy use a session cookie, or open the page on a client URL."

// guarded applies the access rules of the page's data, which names no keys.
func (p *Pipeline) guarded(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if browser.Foreign(r) {
			refuseForeign(w)
			return
		}
		if p.cfg.Allowed != nil {
			token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
			_, _, basic := r.BasicAuth()
			if basic { // a proxy has passed on its own password, which must not be looked up or logged as a token
				token = ""
			}
			if err := p.cfg.Allowed(r.Context(), token); err != nil {
				if basic {
					w.Header().Set("Sluice-No-Login", noLoginBehindPassword)
				}
				w.Header().Set("WWW-Authenticate", "Bearer")
				http.Error(w, "a token of a user with the root role is required: "+err.Error(), http.StatusUnauthorized)
				return
			}
		}
		next.ServeHTTP(w, r.WithContext(hide.With(r.Context(), new(true))))
	})
}

func refuseForeign(w http.ResponseWriter) {
	http.Error(w, "cross-origin requests are not allowed", http.StatusForbidden)
}

func writeJSON(w http.ResponseWriter, v any) {
	text, err := json.Marshal(v)
	if err != nil {
		http.Error(w, "encode the statistics: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(text) // who has left needs no answer
}
