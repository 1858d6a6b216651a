package proxy

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
)

// meters are the proxy's own metrics, under etcd's names.
//
// Rule: contract/operations.md sections 4.4 and 4.5.
type meters struct {
	registry *prometheus.Registry
	events   prometheus.Counter
	started  *prometheus.CounterVec
	handled  *prometheus.CounterVec
}

func newMeters() *meters {
	m := &meters{
		registry: prometheus.NewRegistry(),
		events: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "etcd_grpc_proxy_events_coalescing_total",
			Help: "Events that went to one more watcher than the cluster sent them for.",
		}),
		started: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "grpc_server_started_total", Help: "Calls that have begun.",
		}, []string{"grpc_type", "grpc_service", "grpc_method"}),
		handled: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "grpc_server_handled_total", Help: "Calls that have ended, by their status.",
		}, []string{"grpc_type", "grpc_service", "grpc_method", "grpc_code"}),
	}
	for _, name := range []string{"hits_total", "misses_total", "keys_total"} { // dashboards look for them
		m.registry.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "etcd_grpc_proxy_cache_" + name, Help: "Always 0: reads are not cached.",
		}))
	}
	m.registry.MustRegister(m.events, m.started, m.handled,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// watch shows how many watchers share the feed of another.
func (m *meters) watch(h *hub) {
	m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "etcd_grpc_proxy_watchers_coalescing_total", Help: "Watchers that share the watch of another one.",
	}, func() float64 { return float64(h.sharing()) }))
}

// begin counts a call. done is called at its end.
func (m *meters) begin(full string) (done func(codes.Code)) {
	kind, service, method := describe(full)
	m.started.WithLabelValues(kind, service, method).Inc()
	return func(c codes.Code) { m.handled.WithLabelValues(kind, service, method, c.String()).Inc() }
}

// describe returns the labels of a method. Names that clients make up would be series without end: they have one.
func describe(full string) (kind, service, method string) {
	service, method, _ = strings.Cut(strings.TrimPrefix(full, "/"), "/")
	known := findMethod(protoreflect.FullName(service), protoreflect.Name(method))
	switch {
	case known == nil:
		return "unary", "unknown", "unknown"
	case known.IsStreamingClient():
		return "bidi_stream", service, method
	case known.IsStreamingServer():
		return "server_stream", service, method
	}
	return "unary", service, method
}

// findMethod returns nil for an unknown method. The Lock and Election services are not in the global registry.
func findMethod(service protoreflect.FullName, method protoreflect.Name) protoreflect.MethodDescriptor {
	for _, file := range [...]protoreflect.FileDescriptor{
		lockpb.File_server_rpc_lockpb_lock_proto, electionpb.File_server_rpc_electionpb_election_proto,
	} {
		if s := file.Services().Get(0); s.FullName() == service {
			return s.Methods().ByName(method)
		}
	}
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(service.Append(method))
	known, _ := found.(protoreflect.MethodDescriptor)
	return known
}
