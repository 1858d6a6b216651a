package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/pprof"
	"os"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/internal/httpmethod"
	"sluice/server/access/redact"
)

// probeMax is how long a read for a health check, or the fetching of a member's metrics, may take.
const probeMax = time.Second

// pages are the HTTP endpoints.
//
// Rule: contract/operations.md section 1.8.
type pages struct {
	log     *zap.Logger
	cluster *clientv3.Client // the proxy's
	self    *clientv3.Client // to the proxy's advertised address; nil without one
	members *http.Client     // to the metrics of the cluster's members
	secure  bool             // endpoints without a scheme are asked by https
	meters  *meters
}

func (w *pages) handler(withPprof bool) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/health", func(rw http.ResponseWriter, r *http.Request) { w.health(rw, r, w.cluster) })
	mux.HandleFunc("/metrics", w.memberMetrics)
	mux.HandleFunc("/proxy/health", func(rw http.ResponseWriter, r *http.Request) {
		if w.self == nil {
			w.health(rw, r, w.cluster)
			return
		}
		w.health(rw, r, w.self)
	})
	mux.Handle("/proxy/metrics", promhttp.HandlerFor(w.meters.registry, promhttp.HandlerOpts{}))
	if withPprof {
		mux.HandleFunc("/debug/pprof/", pprof.Index)
		mux.HandleFunc("/debug/pprof/cmdline", func(rw http.ResponseWriter, _ *http.Request) {
			rw.Header().Set("X-Content-Type-Options", "nosniff")
			rw.Header().Set("Content-Type", "text/plain; charset=utf-8")
			_, _ = io.WriteString(rw, strings.Join(redact.Args(os.Args), "\x00"))
		})
		mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
		mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	}
	return mux
}

// health reads a key through c. A refusal for want of rights comes after the read round of a cluster that works: with
// authentication enabled the proxy, which is nobody, could not tell otherwise.
func (w *pages) health(rw http.ResponseWriter, r *http.Request, c *clientv3.Client) {
	if !httpmethod.Only(http.MethodGet, rw, r) {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), probeMax)
	defer cancel()
	_, err := c.Get(ctx, "a")
	if err != nil && !errors.Is(err, rpctypes.ErrUserEmpty) && !errors.Is(err, rpctypes.ErrPermissionDenied) {
		body := fmt.Sprintf(`{"health":"false","reason":%q}`, "GET ERROR:"+err.Error())
		w.log.Warn("/health error", zap.String("output", body), zap.Int("status-code", http.StatusServiceUnavailable))
		http.Error(rw, body, http.StatusServiceUnavailable)
		return
	}
	rw.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = io.WriteString(rw, `{"health":"true","reason":""}`) // a prober that has left needs no answer
}

// memberMetrics shows the metrics of one member or another.
func (w *pages) memberMetrics(rw http.ResponseWriter, r *http.Request) {
	all := w.cluster.Endpoints()
	endpoint := all[rand.IntN(len(all))]
	if !strings.Contains(endpoint, "://") {
		scheme := "http://"
		if w.secure {
			scheme = "https://"
		}
		endpoint = scheme + endpoint
	}
	ctx, cancel := context.WithTimeout(r.Context(), probeMax)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(endpoint, "/")+"/metrics", nil)
	if err != nil {
		http.Error(rw, "Internal server error", http.StatusInternalServerError)
		return
	}
	request.URL.RawQuery = r.URL.RawQuery
	answer, err := w.members.Do(request)
	if err != nil {
		w.log.Warn("failed to fetch metrics of a member", zap.String("endpoint", endpoint), zap.Error(err))
		http.Error(rw, "Internal server error", http.StatusInternalServerError)
		return
	}
	defer answer.Body.Close()
	rw.Header().Set("Content-Type", answer.Header.Get("Content-Type"))
	rw.WriteHeader(answer.StatusCode)
	_, _ = io.Copy(rw, answer.Body) // whoever reads sees that it is cut
}

func (w *pages) close() {
	w.members.CloseIdleConnections()
	if w.self != nil {
		w.self.Close()
	}
}
