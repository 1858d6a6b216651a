package metrics

import "github.com/prometheus/client_golang/prometheus"

// PeerMetrics are the families of the connections to the other members. Labels are lower-case hex ids.
//
// Rule: contract/operations.md section 4.3.
type PeerMetrics struct {
	Known            *prometheus.GaugeVec     // etcd_network_known_peers{Local,Remote}
	Active           *prometheus.GaugeVec     // etcd_network_active_peers{Local,Remote}
	Disconnected     *prometheus.CounterVec   // etcd_network_disconnected_peers_total{Local,Remote}
	SentBytes        *prometheus.CounterVec   // etcd_network_peer_sent_bytes_total{To}
	ReceivedBytes    *prometheus.CounterVec   // etcd_network_peer_received_bytes_total{From}
	SentFailures     *prometheus.CounterVec   // etcd_network_peer_sent_failures_total{To}
	ReceivedFailures *prometheus.CounterVec   // etcd_network_peer_received_failures_total{From}
	RoundTrip        *prometheus.HistogramVec // etcd_network_peer_round_trip_time_seconds{To}
	Acked            *prometheus.HistogramVec // sluice_peer_ack_seconds{To}

	SnapshotSent         *prometheus.CounterVec   // etcd_network_snapshot_send_success{To}
	SnapshotSendFailed   *prometheus.CounterVec   // etcd_network_snapshot_send_failures{To}
	SnapshotSending      *prometheus.GaugeVec     // etcd_network_snapshot_send_inflights_total{To}
	SnapshotSendTime     *prometheus.HistogramVec // etcd_network_snapshot_send_total_duration_seconds{To}
	SnapshotReceived     *prometheus.CounterVec   // etcd_network_snapshot_receive_success{From}
	SnapshotReceiveFail  *prometheus.CounterVec   // etcd_network_snapshot_receive_failures{From}
	SnapshotReceiving    *prometheus.GaugeVec     // etcd_network_snapshot_receive_inflights_total{From}
	SnapshotReceiveTime  *prometheus.HistogramVec // etcd_network_snapshot_receive_total_duration_seconds{From}
	SnapshotResumed      *prometheus.CounterVec   // sluice_snapshot_send_resumed_total{To}: resumed transfers
	SnapshotResumedBytes *prometheus.CounterVec   // sluice_snapshot_send_resumed_bytes_total{To}: not sent a second time
}

// NewPeerMetrics makes the families without a registry: for members that are not scraped.
func NewPeerMetrics() *PeerMetrics { return newPeers(builder{newRegistry()}) }

func newPeers(b builder) *PeerMetrics {
	return &PeerMetrics{
		Known: b.gaugeVec("etcd_network_known_peers",
			"The current number of known peers.", "Local", "Remote"),
		Active: b.gaugeVec("etcd_network_active_peers",
			"The current number of active peer connections.", "Local", "Remote"),
		Disconnected: b.counterVec("etcd_network_disconnected_peers_total",
			"The total number of disconnected peers.", "Local", "Remote"),
		SentBytes: b.counterVec("etcd_network_peer_sent_bytes_total",
			"The total number of bytes sent to peers.", "To"),
		ReceivedBytes: b.counterVec("etcd_network_peer_received_bytes_total",
			"The total number of bytes received from peers.", "From"),
		SentFailures: b.counterVec("etcd_network_peer_sent_failures_total",
			"The total number of send failures from peers.", "To"),
		ReceivedFailures: b.counterVec("etcd_network_peer_received_failures_total",
			"The total number of receive failures from peers.", "From"),
		RoundTrip: b.histogramVec("etcd_network_peer_round_trip_time_seconds",
			"Round-Trip-Time histogram between peers", 0.0001, 2, 16, "To"),
		Acked: b.histogramVec("sluice_peer_ack_seconds",
			"On the leader: time from the append of entries until a peer acknowledged them.",
			0.0001, 2, 16, "To"),
		SnapshotSent: b.counterVec("etcd_network_snapshot_send_success",
			"Total number of successful snapshot sends", "To"),
		SnapshotSendFailed: b.counterVec("etcd_network_snapshot_send_failures",
			"Total number of snapshot send failures", "To"),
		SnapshotSending: b.gaugeVec("etcd_network_snapshot_send_inflights_total",
			"Total number of inflight snapshot sends", "To"),
		SnapshotSendTime: b.histogramVec("etcd_network_snapshot_send_total_duration_seconds",
			"Total latency distributions of v3 snapshot sends", 0.1, 2, 10, "To"),
		SnapshotReceived: b.counterVec("etcd_network_snapshot_receive_success",
			"Total number of successful snapshot receives", "From"),
		SnapshotReceiveFail: b.counterVec("etcd_network_snapshot_receive_failures",
			"Total number of snapshot receive failures", "From"),
		SnapshotReceiving: b.gaugeVec("etcd_network_snapshot_receive_inflights_total",
			"Total number of inflight snapshot receives", "From"),
		SnapshotReceiveTime: b.histogramVec("etcd_network_snapshot_receive_total_duration_seconds",
			"Total latency distributions of v3 snapshot receives", 0.1, 2, 10, "From"),
		SnapshotResumed: b.counterVec("sluice_snapshot_send_resumed_total",
			"Snapshot transfers resumed after a connection failure.", "To"),
		SnapshotResumedBytes: b.counterVec("sluice_snapshot_send_resumed_bytes_total",
			"Bytes of resumed snapshot transfers that had arrived before and were not sent again.", "To"),
	}
}
