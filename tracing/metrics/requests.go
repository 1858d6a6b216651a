package metrics

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// requests measures the latency of unary calls. Unlike etcd's histogram it is always on, and its buckets are finer.
type requests struct {
	desc *prometheus.Desc

	mu      sync.Mutex // guards below: RPC adds, a scrape and the Tracer read
	methods map[string]*method
}

type method struct {
	service, name string
	took          *Durations
}

func newRequests() *requests {
	return &requests{
		desc: prometheus.NewDesc("sluice_request_seconds",
			"Latency of unary requests, from arrival to response.", []string{"grpc_service", "grpc_method"}, nil),
		methods: make(map[string]*method),
	}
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

// Describe implements prometheus.Collector.
func (r *requests) Describe(out chan<- *prometheus.Desc) { out <- r.desc }

// Collect implements prometheus.Collector. Methods that were never called have no series.
func (r *requests) Collect(out chan<- prometheus.Metric) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.methods {
		if m.took.used() {
			out <- m.took.collect(r.desc, m.service, m.name)
		}
	}
}

// RequestReading is how long the unary calls of one method took.
type RequestReading struct {
	Method string // such as "Put"
	Took   DurationsReading
}

// Requests returns a reading for each method that has been called, in no particular order.
func (m *Metrics) Requests() (list []RequestReading) {
	r := m.requests
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.methods {
		if x.took.used() {
			list = append(list, RequestReading{x.name, x.took.Read()})
		}
	}
	return list
}
