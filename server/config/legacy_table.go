package config

// legacySetting is a flag of etcd 3.4, 3.5 or 3.6 that etcd 3.7 lacks. It has either a successor or a reason.
type legacySetting struct {
	name    string
	fileKey string // a second key in the configuration file

	// The successor is a setting or a feature gate. It gets the old setting's value, or whenTrue if that is not empty.
	setting, gate string
	whenTrue      string

	// removed says why there is no successor, and kind which values are refused.
	removed string
	kind    removedKind
}

type removedKind int

const (
	tuning     removedKind = iota // no value turns the feature on
	boolTuning                    // likewise, for a boolean flag
	boolSwitch                    // true does
	textSwitch                    // any text does
	modeSwitch                    // any text but "off" does
)

const (
	noV2API       = "Sluice has no v2 API"
	noV2Proxy     = "Sluice has no v2 proxy; sluice gateway and sluice grpc-proxy forward v3 requests"
	noV2Discovery = "Sluice has no v2 discovery; a member that has data does not need it, " +
		"and a new cluster can use --discovery-endpoints"
)

// experimental declares a setting that only lost its prefix.
func experimental(name string) legacySetting {
	return legacySetting{name: "experimental-" + name, setting: name}
}

// legacySettings are applied in this order, so a switch comes before the settings whose validity depends on it.
var legacySettings = []legacySetting{
	experimental("backend-bbolt-freelist-type"),
	experimental("bootstrap-defrag-threshold-megabytes"),
	experimental("compact-hash-check-time"),
	experimental("compaction-batch-limit"),
	experimental("compaction-sleep-interval"),
	experimental("corrupt-check-time"),
	experimental("downgrade-check-time"),
	experimental("enable-distributed-tracing"),
	experimental("distributed-tracing-address"),
	experimental("distributed-tracing-instance-id"),
	experimental("distributed-tracing-sampling-rate"),
	experimental("distributed-tracing-service-name"),
	experimental("max-learners"),
	experimental("memory-mlock"),
	experimental("peer-skip-client-san-verification"),
	{
		name: "experimental-snapshot-catchup-entries", fileKey: "experimental-snapshot-catch-up-entries",
		setting: "snapshot-catchup-entries",
	},
	experimental("warning-apply-duration"),
	experimental("warning-unary-request-duration"),
	experimental("watch-progress-notify-interval"),
	{name: "log-output", setting: "log-outputs"},
	{name: "debug", setting: "log-level", whenTrue: "debug"},

	{name: "experimental-compact-hash-check-enabled", gate: GateCompactHashCheck},
	{name: "experimental-enable-lease-checkpoint", gate: GateLeaseCheckpoint},
	{name: "experimental-enable-lease-checkpoint-persist", gate: GateLeaseCheckpointPersist},
	{name: "experimental-initial-corrupt-check", gate: GateInitialCorruptCheck},
	{name: "experimental-stop-grpc-service-on-defrag", gate: GateStopGRPCServiceOnDefrag},
	{name: "experimental-txn-mode-write-with-shared-buffer", gate: GateTxnModeWriteWithSharedBuffer},

	{name: "enable-v2", removed: noV2API, kind: boolSwitch},
	{name: "experimental-enable-v2v3", removed: noV2API, kind: textSwitch},
	{name: "proxy", removed: noV2Proxy, kind: modeSwitch},
	{name: "proxy-dial-timeout", removed: noV2Proxy},
	{name: "proxy-failure-wait", removed: noV2Proxy},
	{name: "proxy-read-timeout", removed: noV2Proxy},
	{name: "proxy-refresh-interval", removed: noV2Proxy},
	{name: "proxy-write-timeout", removed: noV2Proxy},
	{name: "discovery", removed: noV2Discovery, kind: textSwitch},
	{name: "discovery-proxy", removed: noV2Discovery},
	{name: "log-package-levels", removed: "Sluice has one log level for all packages, --log-level"},
	{name: "next-cluster-version-compatible", removed: "it only lets etcd 3.4 join a cluster of 3.5", kind: boolTuning},
}
