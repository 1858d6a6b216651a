package settings

var memberSpecs = []Spec{
	{
		Name: "name", Type: Text, Default: "default", Field: "Name",
		Help: "Name of this member, as used in --initial-cluster.",
	},
	{
		Name: "data-dir", Type: Text, Field: "DataDir",
		Help: "Path of the data directory. Empty means ${name}.etcd.",
	},
	{
		Name: "wal-dir", Type: Text, Field: "WALDir",
		Help: "Path of a dedicated directory for the write-ahead log (WAL). Empty means member/wal in the data " +
			"directory.",
	},
	{
		Name: "listen-peer-urls", Type: URLList, Default: "http://localhost:2380", Field: "ListenPeerURLs",
		Help: "URLs to listen on for peer traffic.",
	},
	{
		Name: "listen-client-urls", Type: URLList, Default: "http://localhost:2379", Field: "ListenClientURLs",
		Help: "URLs to listen on for gRPC clients, and for HTTP clients unless --listen-client-http-urls is set.",
	},
	{
		Name: "listen-client-http-urls", Type: URLList, Field: "ListenClientHTTPURLs",
		Help: "URLs to listen on for HTTP clients only.",
	},
	{
		Name: "socket-reuse-port", Type: Bool, Field: "SocketReusePort",
		FileKeys: []string{"socket-options.reuse-port"},
		Help:     "Set SO_REUSEPORT on listeners.",
	},
	{
		Name: "socket-reuse-address", Type: Bool, Field: "SocketReuseAddress",
		FileKeys: []string{"socket-options.reuse-address"},
		Help:     "Set SO_REUSEADDR on listeners.",
	},
	{
		Name: "max-txn-ops", Type: Count, Default: "128", Field: "TxnOpsMax", Shared: true,
		Help: "Maximum number of operations in a transaction.",
	},
	{
		Name: "max-request-bytes", Type: Bytes, Default: "1.5MiB", Field: "RequestBytesMax", Shared: true,
		Help: "Maximum size of a client request.",
	},
	{
		Name: "max-concurrent-streams", Type: Count, Default: "4294967295", Field: "ConcurrentStreamsMax",
		Help: "Maximum number of concurrent streams per client connection.",
	},
	{
		Name: "grpc-keepalive-min-time", Type: Duration, Default: "5s", Field: "KeepAliveMinTime",
		Help: "Minimum interval that a client must leave between pings.",
	},
	{
		Name: "grpc-keepalive-interval", Type: Duration, Default: "2h", Field: "KeepAliveInterval",
		Help: "Idle time after which the server pings a client.",
	},
	{
		Name: "grpc-keepalive-timeout", Type: Duration, Default: "20s", Field: "KeepAliveTimeout",
		Help: "How long to wait for a ping response before closing the connection.",
	},
	{
		Name: "enable-grpc-gateway", Type: Bool, Default: "true", Field: "EnableGateway",
		Help: "Serve the JSON API under /v3/.",
	},
	{
		Name: "watch-progress-notify-interval", Type: Duration, Default: "10m", Field: "WatchProgressNotifyInterval",
		ZeroIsDefault: true,
		Help:          "Interval between progress notifications on idle watches. Values below 100ms are raised to 100ms.",
	},
	{
		Name: "feature-gates", Type: GateList, Field: "FeatureGates",
		Help: "Features to turn on or off: Name=true,Name=false.",
	},
}

var storageSpecs = []Spec{
	{
		Name: "snapshot-count", Type: Entries, Default: "10000", Field: "SnapshotCount",
		Help: "Number of applied entries between snapshots.",
	},
	{
		Name: "snapshot-catchup-entries", Type: Entries, Default: "5000", Field: "SnapshotCatchUpEntries",
		Help: "Number of entries kept in memory for slow followers. Below the default, " +
			"a follower that lags by more gets a snapshot, although the WAL may have its entries.",
	},
	{
		Name: "max-snapshots", Type: Count, Default: "5", Field: "SnapshotsMax",
		Help: "Number of snapshot files to keep. 0 keeps all. Deprecated.",
	},
	{
		Name: "max-wals", Type: Count, Default: "5", Field: "WALsMax",
		Help: "Number of WAL segments to keep. 0 keeps all.",
	},
	{
		Name: "memory-mlock", Type: Bool, Field: "MemoryMlock",
		Help: "Lock the database's pages in memory.",
	},
	{
		Name: "quota-backend-bytes", Type: Bytes, Default: "2GiB", Field: "QuotaBackendBytes", ZeroIsDefault: true,
		Min: "-1", Max: "1024GiB", Startup: AnyValue, Tunable: true, Guarded: true, Routine: true, Shared: true,
		Help: "Database size at which the NOSPACE alarm is raised and writes are rejected. A negative value " +
			"disables the quota.",
	},
	{
		Name: "backend-bbolt-freelist-type", Type: Text, Default: "map", Field: "BackendFreelistType",
		Choices: []string{"map", "array"}, Startup: AnyValue,
		Help: "Data structure that tracks the database's free pages.",
	},
	{
		Name: "backend-batch-interval", Type: Duration, Default: "100ms", Field: "BackendBatchInterval",
		Min: "1ms", Max: "10s", Startup: AnyValue, ZeroIsDefault: true, Tunable: true,
		Help: "Maximum time before changes are committed to the database. If it is not set, fewer than 256 changes " +
			"and 512 KiB can wait for 1s; the WAL already holds them.",
	},
	{
		Name: "backend-batch-limit", Type: Entries, Default: "10000", Field: "BackendBatchLimit",
		Min: "1", Max: countMax, Startup: AnyValue, ZeroIsDefault: true, Tunable: true,
		Help: "Number of pending changes that triggers a database commit.",
	},
	{
		Name: "bootstrap-defrag-threshold-megabytes", Type: Count, Field: "BootstrapDefragThresholdMiB",
		Help: "Defragment at start-up if that frees at least this many MiB. 0 disables it.",
	},
	{
		Name: "auto-compaction-mode", Type: Text, Default: "periodic", Field: "AutoCompactionMode", Shared: true,
		Choices: []string{"periodic", "revision", "quota"},
		Help:    "Compact by time, by the number of revisions, or only when the data in use nears the quota.",
	},
	{
		Name: "auto-compaction-retention", Type: Text, Default: "0", Field: "AutoCompactionRetentionText",
		Tunable: true, Guarded: true, Routine: true, Shared: true,
		Help: "History to keep: a number of revisions in revision mode, or else a duration or a number of hours. " +
			"0 disables auto-compaction, except in quota mode.",
	},
	{
		Name: "compaction-batch-limit", Type: Count, Default: "1000", Field: "CompactionBatchLimit",
		ZeroIsDefault: true,
		Help:          "Maximum number of revisions deleted in one compaction step.",
	},
	{
		Name: "compaction-sleep-interval", Type: Duration, Default: "10ms", Field: "CompactionSleepInterval",
		ZeroIsDefault: true,
		Help:          "Pause between compaction steps.",
	},
	{
		Name: "corrupt-check-time", Type: Duration, Field: "CorruptCheckTime",
		Help: "Interval at which the leader compares hashes of the members' data. 0 disables the check.",
	},
	{
		Name: "compact-hash-check-time", Type: Duration, Default: "1m", Field: "CompactHashCheckTime",
		Requires: "CompactHashCheck",
		Help:     "Interval at which the leader compares the members' compaction hashes.",
	},
	{
		Name: "v2-deprecation", Type: Enum, Default: "write-only", Field: "V2Deprecation",
		Choices:  []string{"write-only", "write-only-skip-check", "write-only-drop-data", "gone", "not-yet"},
		NoEffect: "write-only is always used", NotInFile: true,
		Help: "Deprecated.",
	},
}

var unsafeSpecs = []Spec{
	{
		Name: "force-new-cluster", Type: Bool, Field: "ForceNewCluster",
		Help: "Remove all other members and restart as a one-member cluster with the existing data. Use it once, " +
			"to recover from a permanent loss of quorum. Each such start raises the revision and compacts the history.",
	},
	{
		Name: "unsafe-no-fsync", Type: Bool, Field: "UnsafeNoFsync",
		Help: "Never call fsync. A crash can lose or corrupt data.",
	},
}
