package member

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/internal/text"
	"sluice/stages/apply"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/mvcc"
	"sluice/stages/expire"
	"sluice/stages/persist"
	"sluice/stages/persist/snap"
	"sluice/stages/propose"
	"sluice/stages/replicate"
	"sluice/stages/watch"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

// Which of the exported metrics each stage feeds.

func backendMetrics(x *metrics.Metrics) backend.Metrics {
	return backend.Metrics{
		CommitSeconds: x.BackendCommit, RebalanceSeconds: x.BackendRebalance, SpillSeconds: x.BackendSpill,
		WriteSeconds: x.BackendWrite, DefragSeconds: x.BackendDefrag, SnapshotSeconds: x.BackendSnapshot,
		DefragInflight: x.DefragInflight,
	}
}

func persistMetrics(x *metrics.Metrics) persist.Metrics {
	return persist.Metrics{
		WALFsync: x.WALFsync, WALWrite: x.WALWrite, WALBytes: x.WALBytes, SnapFsync: x.SnapFsync, SnapSave: x.SnapSave,
		Snap: snap.Metrics{Encode: x.SnapMarshalling, DBFsync: x.SnapDBFsync, DBSave: x.SnapDBSave},
	}
}

func proposeMetrics(x *metrics.Metrics) propose.Metrics {
	return propose.Metrics{
		Pending: x.ProposalsPending, Failed: x.ProposalsFailed, Repeated: x.Own.ProposalsRepeated,
		SlowReads: x.SlowReadIndexes, FailedReads: x.ReadIndexesFailed,
	}
}

func replicateMetrics(x *metrics.Metrics) replicate.Metrics {
	return replicate.Metrics{
		HasLeader: x.HasLeader, IsLeader: x.IsLeader, LeaderChanges: x.LeaderChanges, Committed: x.ProposalsCommitted,
		LeaderLosses:  x.Own.LeaderLosses,
		HeartbeatLate: x.HeartbeatSendFailures, LogEntries: x.Own.RaftLogEntries, LogBytes: x.Own.RaftLogBytes,
		PastBytes: x.Own.RaftPastBytes, RereadBytes: x.Own.RaftRereadBytes,
		Backlog: x.Own.RaftBacklogBytes, Unsynced: x.Own.RaftUnsyncedBytes, MsgAppDropped: x.Own.AppendsDropped,
		Quorum: x.Own.RaftQuorum, Commit: x.Own.RaftCommit,
		Acked: func(id uint64) tracing.Observer { return x.Peers.Acked.WithLabelValues(text.Hex(id)) },
	}
}

func storeMetrics(x *metrics.Metrics) mvcc.Metrics {
	return mvcc.Metrics{
		Puts: x.Puts, Deletes: x.Deletes, Txns: x.Txns, Ranges: x.Ranges,
		PutBytes: x.PutBytes, CompactionKeys: x.CompactedKeys, CachedBytes: x.Own.ValueCacheBytes,
		HashTimer: func() func() {
			timer := prometheus.NewTimer(x.HashRevDuration)
			return func() { timer.ObserveDuration() }
		},
	}
}

func applyMetrics(x *metrics.Metrics) apply.Metrics {
	return apply.Metrics{
		Duration: applyDurations(x.ApplyDuration),
		Alarm: func(member uint64, typ pb.AlarmType, raised bool) {
			g := x.Alarms.WithLabelValues(text.Hex(member), typ.String())
			if raised {
				g.Inc()
			} else {
				g.Dec()
			}
		},
		Applied: x.ProposalsApplied, SlowApplies: x.SlowApply, Learner: x.IsLearner, Installing: x.SnapshotApplyInProgress,
		LeasesGranted: x.LeasesGranted, LeasesRevoked: x.LeasesRevoked, LeaseTTL: x.LeaseTTL,
		CompactionLast: x.CompactionLast, CompactionPause: x.CompactionPause, CompactionTotal: x.CompactionTotal,
		IndexPause: x.IndexCompactionPause,
	}
}

// applyDurations feeds the histograms of applied requests. A series appears with its first request, as in etcd;
// after that, finding it by its labels' hash would cost apply more than observing. Only apply calls it.
func applyDurations(vec *prometheus.HistogramVec) func(op string, success bool, seconds float64) {
	type series struct {
		op      string
		success bool
	}
	found := map[series]prometheus.Observer{}
	return func(op string, success bool, seconds float64) {
		key := series{op, success}
		h, ok := found[key]
		if !ok {
			h = vec.WithLabelValues("v3", op, strconv.FormatBool(success))
			found[key] = h
		}
		h.Observe(seconds)
	}
}

func watchMetrics(x *metrics.Metrics) watch.Metrics {
	watchers, lag := x.Own.WatchersBy.WithLabelValues, x.Own.WatchLag.WithLabelValues
	return watch.Metrics{
		Streams: x.WatchStreams, Watchers: x.Watchers, SlowWatchers: x.SlowWatchers,
		PendingEvents: x.PendingEvents, Events: x.Events, Live: watchers("live"),
		Future: watchers("future"), Scanning: watchers("scanning"), Blocked: watchers("blocked"),
		Compacted: watchers("compacted"), LagScanning: lag("scanning"), LagBlocked: lag("blocked"),
		WindowBytes: x.Own.WatchWindowBytes, Scans: x.Own.WatchScans,
		Overtaken: x.Own.Refused.WithLabelValues("answer-bytes"),
	}
}

func expireMetrics(x *metrics.Metrics) expire.Metrics {
	return expire.Metrics{Renewed: x.LeasesRenewed, Expired: x.LeasesExpired, Due: x.Own.LeasesDue}
}

// setLive names the values that are read at scrape.
func (m *Member) setLive() {
	ofView := func(fn func(*apply.View) int64) func() int64 {
		return func() int64 {
			view := m.apply.View()
			defer view.Release()
			return fn(view)
		}
	}
	m.cfg.Metrics.SetLive(metrics.Live{
		AuthRevision:         ofView(func(v *apply.View) int64 { return int64(v.Auth.Revision()) }),
		CurrentRevision:      ofView(func(v *apply.View) int64 { return v.KV.Revision() }),
		CompactRevision:      ofView(func(v *apply.View) int64 { return v.KV.CompactRevision() }),
		Keys:                 ofView(func(v *apply.View) int64 { return v.KV.Keys() }),
		DBSize:               func() int64 { total, _ := m.apply.Size(); return total },
		DBSizeInUse:          func() int64 { _, inUse := m.apply.Size(); return inUse },
		OpenReadTransactions: func() int64 { return m.backend.ReadTransactions() },
		OldestViewSeconds:    func() float64 { return m.apply.OldestView().Seconds() },
		ClusterVersion:       func() string { return m.apply.Tables().Members.ClusterVersion() },
	})
}
