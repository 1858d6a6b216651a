package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
)

type rpcVectors struct {
	started, received, sent *prometheus.CounterVec
	handled                 *handledCalls
	handling                *prometheus.HistogramVec // nil unless extensive
}

func newRPCVectors(b builder, extensive bool) rpcVectors {
	labels := []string{"grpc_type", "grpc_service", "grpc_method"}
	v := rpcVectors{
		started: b.counterVec("grpc_server_started_total",
			"Total number of RPCs started on the server.", labels...),
		received: b.counterVec("grpc_server_msg_received_total",
			"Total number of RPC stream messages received on the server.", labels...),
		sent: b.counterVec("grpc_server_msg_sent_total",
			"Total number of gRPC stream messages sent by the server.", labels...),
		handled: newHandledCalls(b),
	}
	if extensive {
		v.handling = prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "grpc_server_handling_seconds",
			Help:    "Histogram of response latency (seconds) of gRPC that had been application-level handled by the server.",
			Buckets: prometheus.DefBuckets,
		}, labels)
		b.registry.MustRegister(v.handling)
	}
	return v
}

// RPC meters one gRPC method. Making it presets all its series to 0, every status code included, so that a
// rate shows the first failure.
type RPC struct {
	Started, Received, Sent prometheus.Counter
	Handling                prometheus.Observer // discards unless --metrics=extensive
	Took                    *Durations          // of unary calls; nil for streams
	handled                 *callsByCode
}

// RPC returns the meters of a method; kind is "unary", "server_stream", "client_stream" or "bidi_stream".
// Resolve it once per method, not per call.
func (m *Metrics) RPC(kind, service, method string) *RPC {
	r := &RPC{
		Started:  m.rpc.started.WithLabelValues(kind, service, method),
		Received: m.rpc.received.WithLabelValues(kind, service, method),
		Sent:     m.rpc.sent.WithLabelValues(kind, service, method),
		Handling: prometheus.ObserverFunc(func(float64) {}),
		handled:  m.rpc.handled.of(rpcLabels{kind, service, method}),
	}
	if m.rpc.handling != nil {
		r.Handling = m.rpc.handling.WithLabelValues(kind, service, method)
	}
	if kind == "unary" {
		r.Took = m.requests.of(service, method)
	}
	return r
}

// Handled counts a finished call. A code that gRPC does not define counts as Unknown.
func (r *RPC) Handled(c codes.Code) {
	if int(c) >= len(r.handled.counts) {
		c = codes.Unknown
	}
	r.handled.counts[c].Add(1)
}
