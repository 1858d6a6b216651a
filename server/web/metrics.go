package web

import (
	"compress/gzip"
	"net/http"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzhttp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"sluice/tracing/metrics"
)

// metricsHandler serves /metrics. With ?only=etcd it leaves out Sluice's own metrics, for collectors that limit the
// number of series.
func metricsHandler(registry *metrics.Registry) http.Handler {
	// promhttp's own gzip would take a third of a scrape's CPU time.
	plain := promhttp.HandlerOpts{DisableCompression: true}
	compress, _ := gzhttp.NewWrapper(gzhttp.CompressionLevel(gzip.BestSpeed), gzhttp.EnableZstd(false)) // they are valid
	all := promhttp.HandlerFor(registry, plain)
	etcds := promhttp.HandlerFor(prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := registry.Gather()
		isOwn := func(f *dto.MetricFamily) bool { return strings.HasPrefix(f.GetName(), "sluice_") }
		return slices.DeleteFunc(families, isOwn), err
	}), plain)
	return promhttp.InstrumentMetricHandler(registry, compress(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Query().Get("only") {
		case "":
			all.ServeHTTP(w, r)
		case "etcd":
			etcds.ServeHTTP(w, r)
		default:
			http.Error(w, `the parameter "only" must be "etcd"`, http.StatusBadRequest)
		}
	})))
}
