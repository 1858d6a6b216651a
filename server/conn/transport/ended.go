package transport

import (
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"sluice/internal/calls"
	"sluice/internal/meter"
	"sluice/tracing/tracer"
)

// endedLogInterval is the shortest time between two log lines with the same reason.
const endedLogInterval = 10 * time.Second

// endings counts and logs the connections that the native transport ends.
type endings struct {
	count  *prometheus.CounterVec
	log    *zap.Logger
	tracer *tracer.Tracer

	mu       sync.Mutex
	loggedAt map[string]time.Time // by reason
}

func newEndings(registry prometheus.Registerer, log *zap.Logger, tracer *tracer.Tracer) *endings {
	count := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "sluice_connections_ended_total", Help: "Client connections that the native transport has ended.",
	}, []string{"reason"})
	if registry != nil {
		count = meter.Share(registry, count)
	}
	count.WithLabelValues("protocol") // so that the metric exists from the start
	return &endings{count: count, log: log, tracer: tracer, loggedAt: map[string]time.Time{}}
}

func (e *endings) record(client net.Addr, reason, detail string) {
	e.count.WithLabelValues(reason).Inc()
	if reason == "protocol" {
		e.tracer.CountUnserved(calls.Protocol)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.loggedAt[reason]) >= endedLogInterval {
		e.loggedAt[reason] = time.Now()
		e.log.Warn("ended a client connection", zap.String("remote-addr", client.String()), zap.String("reason", reason),
			zap.String("detail", detail))
	}
}

// resets warns when clients' connections keep breaking, as behind a load balancer with a short idle timeout.
type resets struct {
	log *zap.Logger

	mu    sync.Mutex // guards the fields below
	since time.Time
	count int
}

func (r *resets) record(client net.Addr) {
	const many = 10 // in a minute; a client that dies resets only a few
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.since) > time.Minute {
		r.since, r.count = time.Now(), 0
	}
	if r.count++; r.count == many {
		r.log.Warn("many client connections with open calls were reset; check load balancers and firewalls",
			zap.String("remote-addr", client.String()))
	}
}
