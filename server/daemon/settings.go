package daemon

import (
	"crypto/tls"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/member"
	"sluice/runtime/settings"
	"sluice/runtime/shares"
	"sluice/server/config"
	"sluice/server/conn/tlsconfig"
	"sluice/server/daemon/joining"
	"sluice/server/rpc"
	"sluice/stages/apply/members"
	"sluice/tracing"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

func memberConfig(c *config.Config, log *zap.Logger, metrics *metrics.Metrics) member.Config {
	version, err := members.ParseVersion(config.Version)
	if err != nil {
		panic(err) // a constant
	}
	list, err := shares.Parse(c.AdmissionShares)
	if err != nil {
		panic(err) // config has checked it
	}
	return member.Config{
		Name: c.Name, DataDir: c.DataDir, WALDir: c.WALDir,
		AdvertiseClientURLs: c.AdvertiseClientURLs.Strings(), AdvertisePeerURLs: c.AdvertisePeerURLs.Strings(),
		InitialCluster: c.InitialCluster, InitialClusterToken: c.InitialClusterToken,
		NewCluster: c.IsNewCluster(), StartEmpty: joining.StartsEmpty(c), ForceNewCluster: c.ForceNewCluster,
		Heartbeat: c.Heartbeat, Election: c.Election, PreVote: c.PreVote, TickAdvance: c.ElectionTickAdvance,
		SnapshotCount: c.SnapshotCount, CatchUpEntries: c.SnapshotCatchUpEntries,
		WALsMax: c.WALsMax, SnapshotsMax: c.SnapshotsMax, LearnersMax: c.LearnersMax, BcryptCost: int(c.BcryptCost),
		UnsafeNoFsync: c.UnsafeNoFsync, Mlock: c.MemoryMlock,
		QuotaBytes: c.QuotaBackendBytes, FreelistType: c.BackendFreelistType,
		BatchInterval: c.BackendBatchInterval, BatchLimit: c.BackendBatchLimit,
		BatchDeferFew: c.Origin("backend-batch-interval") == settings.FromDefault,
		DefragBytes:   int64(c.BootstrapDefragThresholdMiB) << 20, RequestBytesMax: int64(c.RequestBytesMax),
		CompactMode:          c.AutoCompactionMode,
		CompactionRecordsMax: c.CompactionBatchLimit, CompactionPause: c.CompactionSleepInterval,
		ProgressInterval: c.WatchProgressNotifyInterval, WarningDuration: c.WarnApplyDuration, TokenTTL: c.AuthTokenTTL,
		DowngradeCheck:      c.DowngradeCheckTime,
		LearnerPromoteLag:   uint64(c.Number("learner-promote-lag")),
		StrictReconfig:      c.StrictReconfigCheck,
		SlowLeaderHandover:  c.Bool("slow-leader-handover"),
		DiskStallMax:        c.Duration("disk-stall-max"),
		InitialCorruptCheck: c.FeatureGates.Enabled(config.GateInitialCorruptCheck),
		CorruptCheck:        c.CorruptCheckTime, CompactHashCheck: compactHashCheck(c),
		LeaseCheckpoint:        c.FeatureGates.Enabled(config.GateLeaseCheckpoint),
		NoLeaseCheckpoints:     c.FeatureGates.Given(config.GateLeaseCheckpoint),
		LeaseCheckpointPersist: c.FeatureGates.Enabled(config.GateLeaseCheckpointPersist),
		PriorityRequest:        c.FeatureGates.Enabled(config.GatePriorityRequest),
		Mailboxes:              stageMailboxes(c.Mailboxes),
		UncommittedBytes:       int64(c.RaftUncommittedBytes), ValueCacheBytes: c.Number("value-cache-bytes"),
		TrailBytes: trailBytes(c), LogBytes: c.Number("raft-log-bytes"), UnsyncedBytes: c.Number("raft-unsynced-bytes"),
		WindowBytes: c.Number("watch-window-bytes"), RevokesPerSecond: c.RevokesPerSecondMax,
		GuardVolumes: c.Number("volume-reserve-bytes") >= 0, VolumeReserveBytes: c.Number("volume-reserve-bytes"),
		Shares: list, Options: workerOptions(c),
		Version: version, Logger: log, Metrics: metrics,
	}
}

// untracedTrailBytes holds about 3,000 batches. That explains a slow request, which is looked up soon after it ends.
// Spans need more, because they can queue for export.
const untracedTrailBytes = 256 << 10

// trailBytes returns the size of each ring buffer of timestamps.
func trailBytes(c *config.Config) int {
	switch {
	case c.Trace.RingBytes > 0:
		return c.Trace.RingBytes
	case c.EnableTracing:
		return tracing.TrailBytes
	}
	return untracedTrailBytes
}

// stageMailboxes returns the capacities of the stages' mailboxes. The peer queues belong to the transport.
func stageMailboxes(m config.Mailboxes) member.Mailboxes {
	return member.Mailboxes{
		Propose: m.Propose, System: m.System, Replicate: m.Replicate, Persist: m.Persist, Apply: m.Apply,
		Watch: m.Watch, Expire: m.Expire, Backend: m.Backend,
	}
}

// compactHashCheck is how often compactions are checked, 0 for never.
func compactHashCheck(c *config.Config) time.Duration {
	if !c.FeatureGates.Enabled(config.GateCompactHashCheck) {
		return 0
	}
	return c.CompactHashCheckTime
}

func rpcConfig(c *config.Config, log *zap.Logger, metrics *metrics.Metrics, tracer *tracer.Tracer) rpc.Config {
	return rpc.Config{
		ServerVersion: config.Version, RequestBytesMax: int64(c.RequestBytesMax), TxnOpsMax: int(c.TxnOpsMax),
		StreamsMax: c.ConcurrentStreamsMax, RequestTimeout: c.RequestTimeout(), ElectionTimeout: c.Election,
		BcryptCost: int(c.BcryptCost), LearnersMax: c.LearnersMax, StrictReconfig: c.StrictReconfigCheck,
		GuardMemberAdd: c.Bool("guard-member-add"), HealthNeedsLeader: c.Bool("health-needs-leader"),
		LearnerServesReads: c.Bool("learner-serves-reads"), LearnerFirst: c.Bool("learner-first"),
		ReadBudgetBytes: c.Number("read-budget-bytes"), StreamWorkers: int(c.Number("grpc-stream-workers")),
		Transport: rpc.Transport(c.Text("transport")),
		WarnUnary: c.WarnUnaryDuration, WarnApply: c.WarnApplyDuration,
		KeepAliveMinTime: c.KeepAliveMinTime, KeepAliveInterval: c.KeepAliveInterval,
		KeepAliveTimeout: c.KeepAliveTimeout,
		ClientCertAuth:   c.ClientTLS.ClientCertAuth,
		RecheckWatches:   c.Bool("auth-recheck-watches"),
		StopOnDefrag:     c.FeatureGates.Enabled(config.GateStopGRPCServiceOnDefrag),
		Metrics:          metrics, Tracer: tracer, Logger: log,
	}
}

// tlsConfig returns the TLS configuration of the client or peer listeners, or nil without a certificate.
func tlsConfig(c *config.Config, files *tlsconfig.Set, t config.TLS) (*tls.Config, error) {
	if t.Empty() {
		return nil, nil
	}
	o, err := tlsOptions(c, t)
	if err != nil {
		return nil, err
	}
	secure, err := files.Server(o)
	if err != nil {
		return nil, &ListenerError{err}
	}
	return secure, nil
}

func tlsOptions(c *config.Config, t config.TLS) (o tlsconfig.Options, err error) {
	suites, err := c.Suites()
	if err != nil {
		return o, err
	}
	low, err := config.TLSVersion(c.TLSMinVersion)
	if err != nil {
		return o, err
	}
	high, err := config.TLSVersion(c.TLSMaxVersion)
	if err != nil {
		return o, err
	}
	return tlsconfig.Options{
		CertFile: t.CertFile, KeyFile: t.KeyFile, TrustedCAFile: t.TrustedCAFile, ClientCertAuth: t.ClientCertAuth,
		CRLFile: t.CRLFile, AllowedHostnames: t.AllowedHostnames, AllowedCNs: t.AllowedCNs,
		CipherSuites: suites, MinVersion: low, MaxVersion: high,
	}, nil
}

// peerClientTLS returns the TLS configuration for dialing peers. self says that the members use self-signed
// certificates, which no CA can verify.
func peerClientTLS(c *config.Config, files *tlsconfig.Set, self bool) (*tlsconfig.Dialer, error) {
	t := c.PeerTLS
	o, err := tlsOptions(c, t)
	if err != nil {
		return nil, err
	}
	if t.ClientCertFile != "" {
		o.CertFile, o.KeyFile = t.ClientCertFile, t.ClientKeyFile
	}
	return files.Dialer(o, self && t.TrustedCAFile == "")
}

// ListenerError is an error that etcd detects only when it starts serving. It is logged as "listener failed".
type ListenerError struct{ err error }

func (e *ListenerError) Error() string { return e.err.Error() }
func (e *ListenerError) Unwrap() error { return e.err }
