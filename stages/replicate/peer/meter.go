package peer

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/tracing/metrics"
)

// meter are the series of one peer. A series appears when it first counts something, as in etcd, so that
// dashboards do not show members that were never spoken to.
type meter struct {
	m            *metrics.PeerMetrics
	id           string
	active       func() prometheus.Gauge
	disconnected func() prometheus.Counter
	sent         func() prometheus.Counter
	received     func() prometheus.Counter
	sendFail     func() prometheus.Counter
	receiveFail  func() prometheus.Counter
	beats        func() prometheus.Counter // received link heartbeats, which come from nobody
}

func newMeter(m *metrics.PeerMetrics, local, id uint64) meter {
	once := func(v *prometheus.CounterVec, label string) func() prometheus.Counter {
		return sync.OnceValue(func() prometheus.Counter { return v.WithLabelValues(label) })
	}
	name := hex(id)
	x := meter{
		m: m, id: name, sent: once(m.SentBytes, name), received: once(m.ReceivedBytes, name),
		sendFail: once(m.SentFailures, name), receiveFail: once(m.ReceivedFailures, name),
		beats: once(m.ReceivedBytes, "0"),
	}
	x.active = sync.OnceValue(func() prometheus.Gauge { return m.Active.WithLabelValues(hex(local), name) })
	x.disconnected = sync.OnceValue(func() prometheus.Counter {
		return m.Disconnected.WithLabelValues(hex(local), name)
	})
	return x
}

func (x *meter) sendFailed(n int) { x.sendFail().Add(float64(n)) }

// deleteSeries deletes the series of a member that has left the cluster.
func deleteSeries(m *metrics.PeerMetrics, id uint64) {
	for _, family := range []interface{ DeletePartialMatch(prometheus.Labels) int }{
		m.Known, m.Active, m.Disconnected, m.SentBytes, m.ReceivedBytes, m.SentFailures, m.ReceivedFailures,
		m.RoundTrip, m.Acked, m.SnapshotSent, m.SnapshotSendFailed, m.SnapshotSending, m.SnapshotSendTime,
		m.SnapshotReceived, m.SnapshotReceiveFail, m.SnapshotReceiving, m.SnapshotReceiveTime,
		m.SnapshotResumed, m.SnapshotResumedBytes,
	} {
		for _, label := range []string{"Remote", "To", "From"} {
			family.DeletePartialMatch(prometheus.Labels{label: hex(id)})
		}
	}
}
