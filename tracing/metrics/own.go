package metrics

import "github.com/prometheus/client_golang/prometheus"

// Own holds the stage metrics that etcd does not have.
type Own struct {
	RaftLogEntries    prometheus.Gauge   // sluice_raft_log_entries
	RaftLogBytes      prometheus.Gauge   // sluice_raft_log_bytes
	RaftPastBytes     prometheus.Gauge   // sluice_raft_log_past_bytes
	RaftRereadBytes   prometheus.Counter // sluice_raft_log_reread_bytes_total
	RaftBacklogBytes  prometheus.Gauge   // sluice_raft_backlog_bytes
	RaftUnsyncedBytes prometheus.Gauge   // sluice_raft_unsynced_bytes
	AppendsDropped    prometheus.Counter // sluice_raft_append_dropped_total
	LeaderLosses      prometheus.Counter // sluice_leader_losses_total
	ProposalsRepeated prometheus.Counter // sluice_proposals_repeated_total
	RaftQuorum        *Durations         // sluice_raft_quorum_seconds
	RaftCommit        *Durations         // sluice_raft_commit_seconds
	ValueCacheBytes   prometheus.Gauge   // sluice_mvcc_value_cache_bytes
	// By class: "live", "future", "scanning" (waiting for a scan of history), "blocked" (waiting for the client) and
	// "compacted" (cancelled, not yet by the client). Only scanning and blocked lag.
	WatchersBy       *prometheus.GaugeVec   // sluice_watch_watchers
	WatchLag         *prometheus.GaugeVec   // sluice_watch_lag_revisions
	WatchWindowBytes prometheus.Gauge       // sluice_watch_window_bytes
	WatchScans       prometheus.Counter     // sluice_watch_scans_total
	LeasesDue        prometheus.Gauge       // sluice_lease_due
	Refused          *prometheus.CounterVec // sluice_admission_refused_total{gate}
	WALZeroed        prometheus.Counter     // sluice_wal_zeroed_bytes_total
	Scrub            Scrub

	MembershipChanges   *prometheus.CounterVec // sluice_membership_changes_total{action}
	MaxLearnersMismatch prometheus.Gauge       // sluice_max_learners_mismatch
	StepDowns           *prometheus.CounterVec // sluice_leader_step_downs_total{reason}
	HandoverPings       prometheus.Counter     // sluice_handover_pings_total
	HistoryLooks        prometheus.Counter     // sluice_history_looks_total
	Repairs             prometheus.Counter     // sluice_repair_completed_total
	RepairCopiesSent    prometheus.Counter     // sluice_repair_copies_sent_total
	BuildInfo           *prometheus.GaugeVec   // sluice_build_info{version,build}
}

func newOwn(b builder) *Own {
	return &Own{
		RaftLogEntries: b.gauge("sluice_raft_log_entries", "Entries of the raft log kept in memory."),
		RaftLogBytes:   b.gauge("sluice_raft_log_bytes", "Bytes of the raft log kept in memory."),
		RaftPastBytes: b.gauge("sluice_raft_log_past_bytes",
			"Bytes of the raft log that segments keep for members that may lag, beyond what is in memory."),
		RaftRereadBytes:   b.counter("sluice_raft_log_reread_bytes_total", "Bytes of the raft log read back from segments."),
		RaftBacklogBytes:  b.gauge("sluice_raft_backlog_bytes", "Bytes appended to the log and not yet applied."),
		RaftUnsyncedBytes: b.gauge("sluice_raft_unsynced_bytes", "Bytes applied and not yet synced on this member."),
		AppendsDropped: b.counter("sluice_raft_append_dropped_total",
			"Appends from the leader dropped because the disk or apply lagged."),
		LeaderLosses: b.counter("sluice_leader_losses_total", "Elections other than leadership transfers."),
		HandoverPings: b.counter("sluice_handover_pings_total",
			"Pings that this member has sent to its peers, so that a leader can find a faster voter."),
		HistoryLooks: b.counter("sluice_history_looks_total",
			"Times that this member has collected all members' figures for the incident history."),
		StepDowns: b.counterVec("sluice_leader_step_downs_total",
			"Times that this member gave up leadership by itself: because it was slow or fenced, or for its disk, space or link.",
			"reason"),
		ProposalsRepeated: b.counter("sluice_proposals_repeated_total",
			"Requests proposed again because their leader's term ended without them."),
		RaftQuorum: b.durations("sluice_raft_quorum_seconds",
			"On the leader: time that batches of entries waited for other members after they were durable here."),
		RaftCommit: b.durations("sluice_raft_commit_seconds",
			"On the leader: time from the append of a batch of entries until it was known to be committed."),
		ValueCacheBytes: b.gauge("sluice_mvcc_value_cache_bytes", "Bytes of newest values kept in memory."),
		WatchersBy: b.gaugeVec("sluice_watch_watchers", "Watchers by what they wait for: live ones for events, future "+
			"ones for their revision, scanning ones for history, blocked ones for their client, compacted ones to be cancelled.",
			"class"),
		WatchLag: b.gaugeVec("sluice_watch_lag_revisions",
			"Largest watcher lag in each class, in revisions.", "class"),
		WatchWindowBytes: b.gauge("sluice_watch_window_bytes", "Bytes of recent events kept encoded."),
		WatchScans:       b.counter("sluice_watch_scans_total", "Catch-up scans of history."),
		Refused:          b.counterVec("sluice_admission_refused_total", "Requests refused, by the gate.", "gate"),
		MembershipChanges: b.counterVec("sluice_membership_changes_total",
			"Automatic membership changes that this member proposed as leader.", "action"),
		MaxLearnersMismatch: b.gauge("sluice_max_learners_mismatch",
			"Peers whose --max-learners differs from this member's."),
		LeasesDue:        b.gauge("sluice_lease_due", "Leases that have expired and are not revoked yet."),
		Repairs:          b.counter("sluice_repair_completed_total", "Database repairs since the process started."),
		RepairCopiesSent: b.counter("sluice_repair_copies_sent_total", "Databases sent to members under repair."),
		WALZeroed: b.counter("sluice_wal_zeroed_bytes_total",
			"Bytes of zeros written ahead of the log, so that its own syncs cost less."),
		BuildInfo: b.gaugeVec("sluice_build_info", "Always 1. The labels are Sluice's version, and that with its commit.",
			"version", "build"),
		Scrub: newScrub(b),
	}
}
