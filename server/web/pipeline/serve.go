package pipeline

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"sluice/server/internal/findings"
	"sluice/server/internal/runbooks"
)

// The paths that Handler serves.
const (
	PagePath     = "/pipeline"
	JSONPath     = "/pipeline.json"
	RunbooksPath = "/pipeline/runbooks"
)

var (
	//go:embed page/page.html
	pageHTML string
	//go:embed page/page.css
	pageCSS string
	//go:embed page/words.js
	wordsJS string
	//go:embed page/findings.js
	findingsJS string
	//go:embed page/levels.js
	levelsJS string
	//go:embed page/capacity.js
	capacityJS string
	//go:embed page/map.js
	mapJS string
	//go:embed page/table.js
	tableJS string
	//go:embed page/lists.js
	listsJS string
	//go:embed page/memory.js
	memoryJS string
	//go:embed page/advice.js
	adviceJS string
	//go:embed page/health.js
	healthJS string
	//go:embed page/usage.js
	usageJS string
	//go:embed page/quotas.js
	quotasJS string
	//go:embed page/views.js
	viewsJS string
	//go:embed page/page.js
	pageJS string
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
		findings.SlowAbove.Microseconds(), findings.StuckAbove.Microseconds(), findings.TinyMailbox,
		findings.FullMailboxShare, findings.QuotaWarn)
	script := wordsJS + thresholds + levelsJS + findingsJS + capacityJS
	script += mapJS + tableJS + listsJS + adviceJS + memoryJS + healthJS + usageJS + quotasJS + viewsJS + pageJS
	text := strings.Replace(pageHTML, "/*style*/", pageCSS, 1)
	text = strings.Replace(text, "/*script*/", script, 1)
	return page{[]byte(text), "default-src 'none'; connect-src 'self'; img-src data:; style-src " + hash(pageCSS) +
		"; script-src " + hash(script) + "; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"}
}

func hash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}

// Handler serves the page and its figures. It is to stand outside of what lets foreign pages in (CORS).
func (p *Pipeline) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc(PagePath, p.servePage)
	mux.HandleFunc(JSONPath, p.serveJSON)
	mux.HandleFunc(RunbooksPath, runbooks.Serve)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		if r.Method != http.MethodGet {
			h.Set("Allow", http.MethodGet)
			http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// servePage needs no token: there are no figures in it.
func (p *Pipeline) servePage(w http.ResponseWriter, r *http.Request) {
	if origin := r.Header.Get("Origin"); origin != "" && !sameOrigin(origin, r.Host) {
		refuseForeign(w)
		return
	}
	page := p.page()
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", page.policy)
	_, _ = w.Write(page.text) // who has left needs no page
}

func (p *Pipeline) serveJSON(w http.ResponseWriter, r *http.Request) {
	if foreign(r) {
		refuseForeign(w)
		return
	}
	if p.cfg.Allowed != nil {
		token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		if err := p.cfg.Allowed(r.Context(), token); err != nil {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "a token of a user with the root role is required: "+err.Error(), http.StatusUnauthorized)
			return
		}
	}
	writeJSON(w, p.Cluster(r.Context()))
}

func refuseForeign(w http.ResponseWriter) {
	http.Error(w, "cross-origin requests are not allowed", http.StatusForbidden)
}

// foreign says whether a page of another origin asks. Browsers say so, and scripts say nothing.
func foreign(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "", "same-origin", "none":
	default:
		return true
	}
	origin := r.Header.Get("Origin")
	return origin != "" && !sameOrigin(origin, r.Host)
}

// sameOrigin compares hosts and ports: who serves this listener cannot know under which scheme a proxy shows it.
func sameOrigin(origin, host string) bool {
	u, err := url.Parse(origin)
	return err == nil && u.Host != "" && strings.EqualFold(u.Host, host)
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

func hex(id uint64) string { return strconv.FormatUint(id, 16) }
