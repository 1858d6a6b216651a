package settings

// countMax bounds the capacities of queues and the sizes of batches.
const countMax = "1048576"

var operationSpecs = []Spec{
	{
		Name: "admin-socket", Type: Text,
		Help: "Path of the Unix socket for 'sluice tune'. Empty selects a private runtime directory.",
	},
	{
		Name: "admin-socket-link", Type: Bool, Default: "true",
		Help: "Keep admin.sock, a symbolic link to the admin socket, in the data directory. Sluice's commands do not " +
			"need it. Off by default if the program is named etcd.",
	},
	{
		Name: "metrics-page", Type: Bool, Default: "true",
		Help: "Serve /pipeline and its data on the metrics URLs too. If clients need a certificate and " +
			"authentication is off, a URL without TLS serves them only if this is given explicitly.",
	},
	{Name: "audit-log", Type: Text, Help: "File, or stdout, that gets one JSON line per call."},
	{
		Name: "audit-level", Type: Text, Default: "admin", Choices: []string{"admin", "writes", "all"},
		Tunable: true, Routine: true,
		Help: "Calls to audit.",
	},
	{
		Name: "monitor-role", Type: Text, Shared: true,
		Help: "Role that may see the status, without key names.",
	},
	{
		Name: "backup-role", Type: Text, Shared: true,
		Help: "Role that may take snapshots.",
	},
	{
		Name: "maintenance-role", Type: Text, Shared: true,
		Help: "Role that may compact, defragment, hash and disarm alarms.",
	},
	{
		Name: "tune", Type: ChangeList, Field: "Tune",
		Help: "Tunable settings to apply at start-up: name=value,name=value. May be repeated. Overrides the " +
			"flags of the same names.",
	},
	{
		Name: "transport", Type: Text, Default: "native", Choices: []string{"native", "grpc-go"},
		Help: "HTTP/2 implementation that serves gRPC.",
	},
	{
		Name: "grpc-stream-workers", Type: Count, Default: "256", Min: "0", ZeroIsDefault: true,
		Help: "Number of goroutines kept for reuse by gRPC calls.",
	},
	{
		Name: "revoke-rate", Type: PerSecond, Default: "1000", Field: "RevokesPerSecondMax",
		Min: "1", Max: "1000000", Startup: AnyPositive, Tunable: true,
		Help: "Maximum number of expired leases revoked per second.",
	},
	{
		Name: "learner-promote-lag", Type: Entries, Min: "0", Shared: true,
		Help: "Promote a learner automatically once it is at most this many entries behind. 0 disables it.",
	},
	{
		Name: "learner-serves-reads", Type: Bool,
		Help: "Serve linearizable reads, watches and lease queries while this member is a learner.",
	},
	{
		Name: "auth-recheck-watches", Type: Bool, Default: "true", Shared: true,
		Help: "End a watch or an Observe call when its user loses the permission to read its keys. If false, it goes " +
			"on receiving new values, as in etcd.",
	},
	{
		Name: "guard-member-add", Type: Bool, Shared: true,
		Help: "Reject a new member if adding it as a voter would leave no live quorum, or if its peer URL is " +
			"already in use.",
	},
	{
		Name: "disk-stall-max", Type: Duration, Min: "0",
		Help: "Report a WAL write that takes longer than this, and transfer leadership. 0 reports it after the election " +
			"timeout, and transfers within a minute.",
	},
	{
		Name: "slow-leader-handover", Type: Bool, Default: "true",
		Help: "As the leader, transfer leadership to a voter that reaches more voters, or a quorum four times sooner.",
	},
	{
		Name: "volume-reserve-bytes", Type: Bytes,
		Help: "Free space on the database's or the log's volume below which a member is low on space. The NOSPACE " +
			"alarm is raised when too few voters have room. 0 means an eighth of the space that the member can use, " +
			"at most 512 MiB. A negative value disables the reserve.",
	},
	{
		Name: "snapshot-keep", Type: Duration, Default: "5m", Min: "0",
		Help: "How long an interrupted snapshot transfer stays resumable. 0 disables resuming.",
	},
	{
		Name: "health-needs-leader", Type: Bool,
		Help: "Report NOT_SERVING to gRPC health checks after an election timeout without a leader, or while the " +
			"disk is stalled.",
	},
}

var admissionSpecs = []Spec{
	{
		Name: "memory-limit", Type: Bytes,
		Help: "Memory within which the caches, queues and garbage collector are sized; at least 64MiB. 0 uses the " +
			"cgroup's limit or GOMEMLIMIT, whichever is smaller. A negative value means no limit.",
	},
	{
		Name: "value-cache-bytes", Type: Bytes, Default: "8MiB", Field: "ValueCacheBytes", ZeroIsDefault: true,
		Help: "Maximum size of the cache of current values. Under a memory limit, the default is a part of the limit, " +
			"up to 1GiB. A negative value disables the cache.",
	},
	{
		Name: "read-budget-bytes", Type: Bytes, Default: "256MiB", Field: "ReadBudgetBytes",
		Min: "1", Max: "1024GiB", Startup: AnyValue, ZeroIsDefault: true, Tunable: true,
		Help: "Maximum total size of the responses being built or sent.",
	},
	{
		Name: "watch-window-bytes", Type: Bytes, Default: "32MiB", Field: "WatchWindowBytes", ZeroIsDefault: true,
		Help: "Maximum size of the recent events kept in memory for watchers.",
	},
	{
		Name: "raft-log-bytes", Type: Bytes, Default: "64MiB", Field: "RaftLogBytes", ZeroIsDefault: true,
		Help: "Maximum size of the applied Raft entries kept in memory.",
	},
	// Max is half of Raft's own limit, which is fixed at start-up: 256 MiB, or twice a larger start-up value.
	{
		Name: "raft-uncommitted-bytes", Type: Bytes, Default: "64MiB", Field: "RaftUncommittedBytes",
		Min: "1", Max: "128MiB", Startup: AnyValue, Tunable: true,
		Help: "Size of appended but unapplied entries above which new requests wait.",
	},
	{
		Name: "raft-unsynced-bytes", Type: Bytes, Default: "16MiB", Min: "0", Max: "1GiB", Tunable: true,
		Help: "Size of the committed entries that a member applies before its own sync. " +
			"With 0, it waits for that sync.",
	},
	{
		Name: "flight-bytes", Type: Bytes, Default: "512KiB", Min: "1", Max: "4GiB", Tunable: true, Routine: true,
		Help: "Capacity of the pipeline: the size of this member's in-flight writes above which new ones wait. " +
			"A single request may exceed it. The default grows by 1MiB for every 10 ms by which an unloaded " +
			"commit exceeds 10 ms, up to 16MiB. Any other value is a fixed limit.",
	},
	{
		Name: "commit-apply-gap", Type: Entries, Default: "5000", Min: "1", Max: "1099511627776", Tunable: true,
		Help: "Number of committed but unapplied entries above which requests are rejected.",
	},
	{
		Name: "waiting-max", Type: Messages, Min: "0", Max: countMax, Tunable: true,
		Help: "Number of pending requests above which new ones are rejected. 0 means no limit. Under a memory limit, " +
			"the default follows from that limit.",
	},
	{
		Name: "waiting-bytes-max", Type: Bytes, Min: "0", Max: "4GiB", Tunable: true,
		Help: "Size of pending requests above which new ones are rejected. The last eighth is reserved for " +
			"requests of up to 4 KiB. 0 means no limit. Under a memory limit, the default follows from that limit.",
	},
	{
		Name: "admission-shares", Type: Text, Field: "AdmissionShares", Tunable: true, Routine: true, Shared: true,
		Help: "Fair-queuing weights, and limits on writes and on the bytes read, by user or key prefix. " +
			"The first matching rule applies. " +
			"A prefix can also have a quota: bytes-max and keys-max, which only warn with quota=warn. Example: " +
			"'user=NAME:weight=300,waiting-max=50;prefix=KEY:bytes-per-second=1MiB,bytes-max=1GiB'.",
	},
}

var pipelineSpecs = []Spec{
	{
		Name: "mailbox-propose", Type: Messages, Default: "4096", Field: "Mailboxes.Propose",
		Min: "1", Max: countMax, Startup: AnyNonNegative, ZeroIsDefault: true, Tunable: true,
		Help: "Capacity of the queue of client requests.",
	},
	{
		Name: "mailbox-propose-bytes", Type: Bytes, Default: "64MiB", Min: "1", Max: "4GiB", Tunable: true,
		Help: "Size limit of the queue of client requests. An empty queue accepts one larger request.",
	},
	{
		Name: "mailbox-system", Type: Messages, Default: "1024", Field: "Mailboxes.System",
		Min: "1", Max: countMax, Startup: AnyNonNegative, ZeroIsDefault: true, Tunable: true,
		Help: "Capacity of the queue of lease, membership, alarm and auth requests.",
	},
	{
		Name: "mailbox-system-bytes", Type: Bytes, Default: "16MiB", Min: "1", Max: "4GiB", Tunable: true,
		Help: "Size limit of the queue of lease, membership, alarm and auth requests. An empty queue accepts one " +
			"larger request.",
	},
	{
		Name: "mailbox-replicate", Type: Messages, Default: "128", Field: "Mailboxes.Replicate",
		Min: "1", Max: countMax, Startup: AnyNonNegative, ZeroIsDefault: true, Tunable: true,
		Help: "Capacity of Raft's queues of proposal batches and peer messages.",
	},
	{
		Name: "mailbox-persist", Type: Messages, Default: "64", Field: "Mailboxes.Persist",
		Min: "1", Max: countMax, Startup: AnyNonNegative, ZeroIsDefault: true, Tunable: true,
		Help: "Maximum number of in-flight WAL appends. Further appends are merged into one.",
	},
	{
		Name: "mailbox-apply", Type: Messages, Default: "8", Field: "Mailboxes.Apply",
		Min: "1", Max: countMax, Startup: AnyNonNegative, ZeroIsDefault: true, Tunable: true,
		Help: "Maximum number of committed batches in flight to the apply stage.",
	},
	{
		Name: "mailbox-watch", Type: Messages, Default: "1024", Field: "Mailboxes.Watch",
		Min: "1", Max: countMax, Startup: AnyNonNegative, ZeroIsDefault: true, Tunable: true, Routine: true,
		Help: "Capacity of the queue of event batches and watch requests.",
	},
	{
		Name: "mailbox-watch-bytes", Type: Bytes, Default: "64MiB", Min: "1", Max: "4GiB", Tunable: true,
		Help: "Size limit of the queue of event batches and watch requests. An empty queue accepts one larger " +
			"message.",
	},
	{
		Name: "mailbox-expire", Type: Messages, Default: "1024", Field: "Mailboxes.Expire",
		Min: "1", Max: countMax, Startup: AnyNonNegative, ZeroIsDefault: true, Tunable: true,
		Help: "Capacity of the queues of lease changes, renewals and revocations.",
	},
	{
		Name: "mailbox-backend", Type: Messages, Default: "16", Field: "Mailboxes.Backend",
		Min: "1", Max: countMax, Startup: AnyNonNegative, ZeroIsDefault: true, Tunable: true,
		Help: "Capacity of the database writer's queue.",
	},
	{
		Name: "mailbox-peer-control", Type: Messages, Default: "256", Field: "Mailboxes.PeerControl",
		Min: "1", Max: countMax, Startup: AnyNonNegative, ZeroIsDefault: true, Tunable: true,
		Help: "Capacity of each peer's send queue for batches without log entries.",
	},
	{
		Name: "mailbox-peer-log", Type: Messages, Default: "256", Field: "Mailboxes.PeerLog",
		Min: "1", Max: countMax, Startup: AnyNonNegative, ZeroIsDefault: true, Tunable: true,
		Help: "Capacity of each peer's send queue for batches of log entries.",
	},
	{
		Name: "batch-propose", Type: Entries, Default: "4096", Min: "1", Max: countMax, Tunable: true,
		Help: "Maximum number of requests in a proposal batch.",
	},
	{
		Name: "batch-propose-bytes", Type: Bytes, Default: "1MiB", Min: "1", Max: "8MiB", Tunable: true,
		Help: "Maximum size of a proposal batch. A larger request is proposed alone.",
	},
	{
		Name: "batch-persist-bytes", Type: Bytes, Default: "8MiB", Min: "1", Max: "8MiB", Tunable: true,
		Help: "Size at which a WAL write stops taking more entries.",
	},
	{
		Name: "batch-persist-linger", Type: Duration, Default: "5ms", Min: "0s", Max: "50ms", Tunable: true,
		Help: "How long the WAL may wait for more requests to share a sync, while syncs take 3 ms or more. " +
			"0 disables the wait.",
	},
	{
		Name: "batch-replicate", Type: Messages, Min: "0", Max: countMax, Tunable: true,
		Help: "Maximum number of messages that the replicate stage receives at once. 0 means no limit.",
	},
	{
		Name: "batch-persist", Type: Messages, Min: "0", Max: countMax, Tunable: true,
		Help: "Maximum number of messages that the persist stage receives at once. 0 means no limit.",
	},
	{
		Name: "batch-apply", Type: Messages, Min: "0", Max: countMax, Tunable: true,
		Help: "Maximum number of messages that the apply stage receives at once. 0 means no limit.",
	},
	{
		Name: "batch-watch", Type: Messages, Min: "0", Max: countMax, Tunable: true,
		Help: "Maximum number of messages that the watch stage receives at once. 0 means no limit.",
	},
	{
		Name: "batch-expire", Type: Messages, Min: "0", Max: countMax, Tunable: true,
		Help: "Maximum number of messages that the expire stage receives at once. 0 means no limit.",
	},
	{
		Name: "batch-backend", Type: Messages, Min: "0", Max: countMax, Tunable: true,
		Help: "Maximum number of messages that the backend stage receives at once. 0 means no limit.",
	},
}
