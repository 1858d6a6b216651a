package tracing

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/tracing/metrics"
)

// Metrics wraps [metrics.Metrics], which defines and documents the fields.
//
// The fields listed here are part of the released API. A new metric needs no entry: it is promoted from the embedded
// value. These types are not aliases because moving a type changes its identity, which apidiff reports as a break.
type Metrics struct {
	*metrics.Metrics
	stages atomic.Pointer[[]*Stage] // written by SetFlow, read by Flow

	Own                     *Own
	Trace                   *TraceMetrics
	ServerVersion           *prometheus.GaugeVec
	GoVersion               *prometheus.GaugeVec
	ServerID                *prometheus.GaugeVec
	FeatureEnabled          *prometheus.GaugeVec
	HasLeader               prometheus.Gauge
	IsLeader                prometheus.Gauge
	IsLearner               prometheus.Gauge
	LeaderChanges           prometheus.Counter
	LearnerPromoteSuccesses prometheus.Counter
	LearnerPromoteFailures  *prometheus.CounterVec
	QuotaBytes              prometheus.Gauge
	Alarms                  *prometheus.GaugeVec
	HeartbeatSendFailures   prometheus.Counter
	ProposalsCommitted      prometheus.Gauge
	ProposalsApplied        prometheus.Gauge
	ProposalsPending        prometheus.Gauge
	ProposalsFailed         prometheus.Counter
	RequestDuration         *prometheus.HistogramVec
	SlowReadIndexes         prometheus.Counter
	ReadIndexesFailed       prometheus.Counter
	ApplyDuration           *prometheus.HistogramVec
	RangeDuration           *prometheus.HistogramVec
	SlowApply               prometheus.Counter
	SnapshotApplyInProgress prometheus.Gauge
	Ranges                  prometheus.Counter
	Puts                    prometheus.Counter
	Deletes                 prometheus.Counter
	Txns                    prometheus.Counter
	HashDuration            prometheus.Histogram
	HashRevDuration         prometheus.Histogram
	PutBytes                prometheus.Gauge
	Events                  prometheus.Counter
	CompactedKeys           prometheus.Counter
	CompactionLast          prometheus.Gauge
	IndexCompactionPause    prometheus.Histogram
	CompactionPause         prometheus.Histogram
	CompactionTotal         prometheus.Histogram
	WatchStreams            prometheus.Gauge
	Watchers                prometheus.Gauge
	SlowWatchers            prometheus.Gauge
	PendingEvents           prometheus.Gauge
	WatchSendLoop           *BatchHistogram
	WatchSendLoopPerEvent   *BatchHistogram
	WatchSendLoopControl    prometheus.Histogram
	WatchSendLoopProgress   prometheus.Histogram
	LeasesGranted           prometheus.Counter
	LeasesRevoked           prometheus.Counter
	LeasesRenewed           prometheus.Counter
	LeaseTTL                prometheus.Histogram
	LeasesExpired           prometheus.Counter
	WALFsync                prometheus.Histogram
	WALWrite                prometheus.Histogram
	WALBytes                prometheus.Gauge
	BackendCommit           prometheus.Histogram
	BackendRebalance        prometheus.Histogram
	BackendSpill            prometheus.Histogram
	BackendWrite            prometheus.Histogram
	BackendDefrag           prometheus.Histogram
	BackendSnapshot         prometheus.Histogram
	DefragInflight          prometheus.Gauge
	SnapFsync               prometheus.Histogram
	SnapDBFsync             prometheus.Histogram
	SnapDBSave              prometheus.Histogram
	SnapMarshalling         prometheus.Histogram
	SnapSave                prometheus.Histogram
	HealthSuccess           prometheus.Counter
	HealthFailures          prometheus.Counter
	HealthCheck             *prometheus.GaugeVec
	HealthChecks            *prometheus.CounterVec
	ClientRequests          *prometheus.CounterVec
	ClientSentBytes         prometheus.Counter
	ClientReceivedBytes     prometheus.Counter
	StreamFailures          *prometheus.CounterVec
	FDUsed                  prometheus.Gauge
	FDLimit                 prometheus.Gauge
	Peers                   *PeerMetrics
}

// NewMetrics creates a registry with all families. extensive adds grpc_server_handling_seconds.
func NewMetrics(extensive bool) *Metrics {
	m := metrics.New(extensive)
	return &Metrics{
		Metrics: m,
		Own:     wrapOwn(m.Own), Trace: (*TraceMetrics)(m.Trace), ServerVersion: m.ServerVersion, GoVersion: m.GoVersion,
		ServerID: m.ServerID, FeatureEnabled: m.FeatureEnabled, HasLeader: m.HasLeader, IsLeader: m.IsLeader,
		IsLearner: m.IsLearner, LeaderChanges: m.LeaderChanges, LearnerPromoteSuccesses: m.LearnerPromoteSuccesses,
		LearnerPromoteFailures: m.LearnerPromoteFailures, QuotaBytes: m.QuotaBytes, Alarms: m.Alarms,
		HeartbeatSendFailures: m.HeartbeatSendFailures, ProposalsCommitted: m.ProposalsCommitted,
		ProposalsApplied: m.ProposalsApplied, ProposalsPending: m.ProposalsPending,
		ProposalsFailed: m.ProposalsFailed, RequestDuration: m.RequestDuration, SlowReadIndexes: m.SlowReadIndexes,
		ReadIndexesFailed: m.ReadIndexesFailed, ApplyDuration: m.ApplyDuration, RangeDuration: m.RangeDuration,
		SlowApply: m.SlowApply, SnapshotApplyInProgress: m.SnapshotApplyInProgress, Ranges: m.Ranges, Puts: m.Puts,
		Deletes: m.Deletes, Txns: m.Txns, HashDuration: m.HashDuration, HashRevDuration: m.HashRevDuration,
		PutBytes: m.PutBytes, Events: m.Events, CompactedKeys: m.CompactedKeys, CompactionLast: m.CompactionLast,
		IndexCompactionPause: m.IndexCompactionPause, CompactionPause: m.CompactionPause,
		CompactionTotal: m.CompactionTotal, WatchStreams: m.WatchStreams, Watchers: m.Watchers,
		SlowWatchers: m.SlowWatchers, PendingEvents: m.PendingEvents,
		WatchSendLoop:         (*BatchHistogram)(m.WatchSendLoop),
		WatchSendLoopPerEvent: (*BatchHistogram)(m.WatchSendLoopPerEvent),
		WatchSendLoopControl:  m.WatchSendLoopControl, WatchSendLoopProgress: m.WatchSendLoopProgress,
		LeasesGranted: m.LeasesGranted, LeasesRevoked: m.LeasesRevoked, LeasesRenewed: m.LeasesRenewed,
		LeaseTTL: m.LeaseTTL, LeasesExpired: m.LeasesExpired, WALFsync: m.WALFsync, WALWrite: m.WALWrite,
		WALBytes: m.WALBytes, BackendCommit: m.BackendCommit, BackendRebalance: m.BackendRebalance,
		BackendSpill: m.BackendSpill, BackendWrite: m.BackendWrite, BackendDefrag: m.BackendDefrag,
		BackendSnapshot: m.BackendSnapshot, DefragInflight: m.DefragInflight, SnapFsync: m.SnapFsync,
		SnapDBFsync: m.SnapDBFsync, SnapDBSave: m.SnapDBSave, SnapMarshalling: m.SnapMarshalling,
		SnapSave: m.SnapSave, HealthSuccess: m.HealthSuccess, HealthFailures: m.HealthFailures,
		HealthCheck: m.HealthCheck, HealthChecks: m.HealthChecks, ClientRequests: m.ClientRequests,
		ClientSentBytes: m.ClientSentBytes, ClientReceivedBytes: m.ClientReceivedBytes,
		StreamFailures: m.StreamFailures, FDUsed: m.FDUsed, FDLimit: m.FDLimit, Peers: (*PeerMetrics)(m.Peers),
	}
}

// Own wraps [metrics.Own] in the same way as Metrics.
type Own struct {
	*metrics.Own

	RaftLogEntries   prometheus.Gauge
	RaftLogBytes     prometheus.Gauge
	RaftPastBytes    prometheus.Gauge
	RaftRereadBytes  prometheus.Counter
	RaftBacklogBytes prometheus.Gauge
	AppendsDropped   prometheus.Counter
	RaftQuorum       *Durations
	RaftCommit       *Durations
	ValueCacheBytes  prometheus.Gauge
	WatchersBy       *prometheus.GaugeVec
	WatchLag         *prometheus.GaugeVec
	WatchWindowBytes prometheus.Gauge
	WatchScans       prometheus.Counter
	LeasesDue        prometheus.Gauge
	Refused          *prometheus.CounterVec
	WALZeroed        prometheus.Counter
}

func wrapOwn(m *metrics.Own) *Own {
	return &Own{
		Own:            m,
		RaftLogEntries: m.RaftLogEntries, RaftLogBytes: m.RaftLogBytes, RaftPastBytes: m.RaftPastBytes,
		RaftRereadBytes: m.RaftRereadBytes, RaftBacklogBytes: m.RaftBacklogBytes, AppendsDropped: m.AppendsDropped,
		RaftQuorum: (*Durations)(m.RaftQuorum), RaftCommit: (*Durations)(m.RaftCommit),
		ValueCacheBytes: m.ValueCacheBytes, WatchersBy: m.WatchersBy, WatchLag: m.WatchLag,
		WatchWindowBytes: m.WatchWindowBytes, WatchScans: m.WatchScans, LeasesDue: m.LeasesDue, Refused: m.Refused,
		WALZeroed: m.WALZeroed,
	}
}
