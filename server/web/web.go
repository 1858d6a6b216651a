package web

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"go.uber.org/zap"

	"sluice/server/serving"
	"sluice/tracing/metrics"
)

// Member is what the endpoints need of the member. Every method may be called from any goroutine.
type Member interface {
	// Leader is the leader that this member knows, 0 for none.
	Leader() uint64
	// Stalled says why probes should fail although the member leads or follows: its disk does not answer.
	Stalled() error
	Learner() bool
	AuthEnabled() bool
	// Alarms are the names of the raised alarms, such as "NOSPACE", one for each member that raised it.
	Alarms() []string
	// Read reads one key, after a barrier unless serializable. An error's text is what clients are shown.
	Read(ctx context.Context, serializable bool) error
	// ClusterVersion and StorageVersion are such as "3.7.0", empty while undecided.
	ClusterVersion() string
	StorageVersion() string
	// RaftStatus is shown under /debug/vars.
	RaftStatus() RaftStatus
}

// RaftStatus is raft's state as /debug/vars has it; ids are hex.
type RaftStatus struct {
	ID             string              `json:"id"`
	Term           uint64              `json:"term"`
	Vote           string              `json:"vote"`
	Commit         uint64              `json:"commit"`
	Lead           string              `json:"lead"`
	RaftState      string              `json:"raftState"`
	Applied        uint64              `json:"applied"`
	Progress       map[string]Progress `json:"progress"`
	LeadTransferee string              `json:"leadtransferee"`
}

// Progress is how far a member is, as the leader knows it.
type Progress struct {
	Match uint64 `json:"match"`
	Next  uint64 `json:"next"`
	State string `json:"state"`
}

// Config of the handlers. Member, Metrics and Logger are needed.
type Config struct {
	Member         Member
	Metrics        *metrics.Metrics
	Logger         *zap.Logger
	Version        string        // such as "3.7.3"
	RequestTimeout time.Duration // of a probe's read
	Gateway        http.Handler  // serves /v3/; nil: none
	Admin          http.Handler  // serves /admin/, outside CORS, and does its own checks; nil: none
	Pipeline       http.Handler  // serves /pipeline and /pipeline.json, by rules of its own; nil: none
	Pprof          bool
	CORS           []string // origins; "*" is all
	HostWhitelist  []string // hosts of plain HTTP; "*" is all
	// AdvertisedHosts are the hosts of the advertised URLs, under which browsers may always reach the member.
	AdvertisedHosts []string
	// LearnerServesReads says that this member is of use to clients as a learner too, and then ready.
	LearnerServesReads bool
	// LowSpace describes the volume that is down to its reserve, if there is one. It may be nil.
	LowSpace func() error
	// ServedElsewhere reports evidence that other members serve clients. It may be nil.
	ServedElsewhere func() bool
}

// Web makes the handlers of a member.
type Web struct {
	cfg     Config
	facts   *serving.Facts
	metrics http.Handler
	refused originSet
}

// New registers the scrape handler's own families: once per Metrics.
func New(cfg Config) *Web {
	return &Web{cfg: cfg, facts: serving.FactsOf(cfg.Member), metrics: metricsHandler(cfg.Metrics.Registry())}
}

// Client is the handler of the client URLs.
func (w *Web) Client() http.Handler {
	mux := http.NewServeMux()
	w.probes(mux)
	mux.HandleFunc("/version", w.clientVersion)
	mux.HandleFunc("/debug/vars", w.vars)
	if w.cfg.Pprof {
		profiles(mux)
	}
	if w.cfg.Gateway != nil {
		mux.Handle("/v3/", w.closeWhileImpaired(w.cfg.Gateway))
	}
	if w.cfg.Admin != nil {
		mux.Handle(adminPath, w.cfg.Admin)
	}
	return w.hosts(w.names(beside(w.cfg.Pipeline, w.origins(betaPath(mux)))))
}

// Metrics is the handler of the metrics URLs: metrics and probes, without the access rules of browsers, and the
// pipeline, with its own.
func (w *Web) Metrics() http.Handler {
	mux := http.NewServeMux()
	w.probes(mux)
	if w.cfg.Pipeline == nil {
		return mux
	}
	return beside(w.hosts(w.names(w.cfg.Pipeline)), mux)
}

// beside serves the paths of the pipeline by own, if there is one, and all others by next: so the pipeline is outside
// of next's rules for foreign pages.
func beside(own, next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path; {
		case path == "/pipeline", path == "/pipeline.json", strings.HasPrefix(path, "/pipeline/"):
			if own != nil {
				own.ServeHTTP(rw, r)
				return
			}
		case path == "/":
			if own != nil && r.Method == http.MethodGet && strings.Contains(r.Header.Get("Accept"), "text/html") {
				leadToPipeline(rw)
				return
			}
		}
		next.ServeHTTP(rw, r)
	})
}

// leadToPipeline sends a browser on to the page. The status is etcd's, so that no probe of "/" changes its result.
func leadToPipeline(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Refresh", "0; url=pipeline")
	w.WriteHeader(http.StatusNotFound)
	_, _ = io.WriteString(w, `<!doctype html><title>Sluice</title><link rel="icon" href="data:,">`+
		`<p>404 page not found. See <a href="pipeline">/pipeline</a>.</p>`+"\n")
}

func (w *Web) probes(mux *http.ServeMux) {
	mux.Handle("/metrics", w.metrics)
	mux.HandleFunc("/health", w.health)
	w.checkRoutes(mux, "livez", liveRead)
	w.checkRoutes(mux, "readyz", dataCorruption, serializableRead, linearizableRead, nonLearner)
}
