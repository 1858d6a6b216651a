package metrics

import (
	"sync"

	dto "github.com/prometheus/client_model/go"
)

// requests measures the latency of unary calls. Unlike etcd's histogram it is always on, and its buckets are finer.
type requests struct {
	mu      sync.Mutex // guards below: RPC adds, a scrape and the Tracer read
	methods map[string]*method
}

type method struct {
	service, name string
	took          *Durations
}

var requestSeconds = newFamily(dto.MetricType_HISTOGRAM, "sluice_request_seconds",
	"Latency of unary requests, from arrival to response.", "grpc_service", "grpc_method")

func newRequests(b builder) *requests {
	r := &requests{methods: make(map[string]*method)}
	b.registry.addSource(r.collect, requestSeconds)
	return r
}

// of returns the meter of a method; there is one for each name.
func (r *requests) of(service, name string) *Durations {
	r.mu.Lock()
	defer r.mu.Unlock()
	full := "/" + service + "/" + name
	m := r.methods[full]
	if m == nil {
		m = &method{service, name, &Durations{}}
		r.methods[full] = m
	}
	return m.took
}

// find returns the meter of a method by its full name, nil if there is none.
func (r *requests) find(full string) *Durations {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.methods[full]; m != nil {
		return m.took
	}
	return nil
}

// collect adds a series for each method that has been called.
func (r *requests) collect(out scrape) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.methods {
		if m.took.used() {
			out.addHistogram(requestSeconds, m.took.histogram(),
				label("grpc_method", m.name), label("grpc_service", m.service))
		}
	}
}

// Requests returns the times of the unary methods that have been called, by names such as "Put".
func (m *Metrics) Requests() map[string]Timing {
	r, times := m.requests, map[string]Timing{}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.methods {
		if x.took.used() {
			times[x.name] = x.took.Read()
		}
	}
	return times
}
