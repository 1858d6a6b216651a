package transport

import (
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"sluice/internal/meter"
)

// endedLogInterval is the shortest time between two log lines with the same reason.
const endedLogInterval = 10 * time.Second

// endings counts and logs the connections that the native transport ends.
type endings struct {
	count *prometheus.CounterVec
	log   *zap.Logger

	mu       sync.Mutex
	loggedAt map[string]time.Time // by reason
}

func newEndings(registry prometheus.Registerer, log *zap.Logger) *endings {
	count := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "sluice_connections_ended_total", Help: "Client connections that the native transport has ended.",
	}, []string{"reason"})
	if registry != nil {
		count = meter.Share(registry, count)
	}
	count.WithLabelValues("protocol") // so that the metric exists from the start
	return &endings{count: count, log: log, loggedAt: map[string]time.Time{}}
}

func (e *endings) record(client net.Addr, reason, detail string) {
	e.count.WithLabelValues(reason).Inc()
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.loggedAt[reason]) >= endedLogInterval {
		e.loggedAt[reason] = time.Now()
		e.log.Warn("ended a client connection", zap.Any("remote-addr", client), zap.String("reason", reason),
			zap.String("detail", detail))
	}
}
