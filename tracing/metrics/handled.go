package metrics

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
)

// callsByCode counts the finished calls of one method by status code.
type callsByCode struct {
	created time.Time
	counts  [codes.Unauthenticated + 1]atomic.Uint64
}

// rpcLabels identifies a method.
type rpcLabels struct{ kind, service, method string }

// handledCalls exports grpc_server_handled_total. It has a series for every method and status code, nearly all of them
// 0. A CounterVec would keep about 700 bytes for each, a sixth of an idle member's heap.
type handledCalls struct {
	desc *prometheus.Desc

	mu      sync.Mutex // guards methods
	methods map[rpcLabels]*callsByCode
}

func newHandledCalls(b builder) *handledCalls {
	h := &handledCalls{
		desc: prometheus.NewDesc("grpc_server_handled_total",
			"Total number of RPCs completed on the server, regardless of success or failure.",
			[]string{"grpc_type", "grpc_service", "grpc_method", "grpc_code"}, nil),
		methods: map[rpcLabels]*callsByCode{},
	}
	b.registry.MustRegister(h)
	return h
}

// of returns a method's counters, and exports them from then on.
func (h *handledCalls) of(l rpcLabels) *callsByCode {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.methods[l] == nil {
		h.methods[l] = &callsByCode{created: time.Now()}
	}
	return h.methods[l]
}

// Describe implements prometheus.Collector.
func (h *handledCalls) Describe(out chan<- *prometheus.Desc) { out <- h.desc }

// Collect implements prometheus.Collector.
func (h *handledCalls) Collect(out chan<- prometheus.Metric) {
	h.mu.Lock()
	methods := maps.Clone(h.methods)
	h.mu.Unlock()
	for l, calls := range methods {
		for code := range calls.counts {
			out <- prometheus.MustNewConstMetricWithCreatedTimestamp(h.desc, prometheus.CounterValue,
				float64(calls.counts[code].Load()), calls.created, l.kind, l.service, l.method, codes.Code(code).String())
		}
	}
}
