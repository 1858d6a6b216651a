package runtime

import (
	"context"
	"time"

	"sluice/runtime/internal/bootstrap"
	"sluice/runtime/internal/leadership"
	"sluice/runtime/internal/leases"
	"sluice/runtime/internal/monitor"
	"sluice/runtime/internal/snapshots"
	"sluice/runtime/internal/system"
	"sluice/stages/apply/backend"
	"sluice/stages/persist/wal"
)

// bootstrapConfig describes the data directory and the cluster to create or join.
func (m *Member) bootstrapConfig() bootstrap.Config {
	c := &m.cfg
	boot := bootstrap.Config{
		Name: c.Name, AdvertisePeerURLs: c.AdvertisePeerURLs, Version: c.Version, Logger: c.Logger,
		InitialCluster: c.InitialCluster, InitialClusterToken: c.InitialClusterToken, NewCluster: c.NewCluster,
		Peers: peerClient{c.Neighbours}, RequestTimeout: c.requestTimeout(), Resolver: c.resolver(),
		LookUp: c.LookUp, Founders: c.Founders,
		DataDir: c.DataDir, MemberDir: c.memberDir(), SnapDir: c.snapDir(),
		Backend: backend.Config{
			Path: c.dbPath(), QuotaBytes: c.QuotaBytes, MappingBytes: c.MappingBytes, BufferBytesMax: c.BufferBytes,
			FreelistType: c.FreelistType, UnsafeNoFsync: c.UnsafeNoFsync, Mlock: c.Mlock,
			BatchInterval: c.BatchInterval, BatchLimit: c.BatchLimit, DefragBytes: c.DefragBytes,
			Capacity: c.Mailboxes.Backend, Logger: c.Logger.Named("backend"), Metrics: m.backendMetrics(),
			Meter: m.meters.backend, Requests: m.meters.requests,
		},
		WAL: wal.Config{
			Disk: c.Disk, Dir: c.walDir(), Log: c.Logger.Named("wal"), Clock: m.meters.clock,
			UnsafeNoFsync: c.UnsafeNoFsync, SegmentBytes: c.SegmentBytes, Zeroed: c.Metrics.Own.WALZeroed,
			TrackSyncs: true, Room: m.volumes.LogRoom,
		},
	}
	boot.Backend.Volume = copyLimit{m}
	return boot
}

// buildRaftWorkers builds the components that replicate and the network call. A Stepped member has them too.
func (m *Member) buildRaftWorkers() {
	m.leadership = leadership.New(m.env, leadership.Config{
		Raft: m.replicate, Network: &m.net, Removed: m.removed, TickAdvance: m.cfg.TickAdvance,
		Fence: m.fence, Board: m.board, Lifetime: func() context.Context { return m.loops.ctx },
	})
	m.snapshots = snapshots.New(m.env, snapshots.Config{
		Raft: m.replicate, Store: m.apply, Draining: m.backend.Draining, LearnersMax: m.cfg.LearnersMax, Fence: m.fence,
	})
}

// buildLeases connects the expire stage to the cluster.
func (m *Member) buildLeases() {
	m.leases = leases.NewRouter(m.env, leases.RouterConfig{
		Local: m.localLeases(), Peers: peerClient{m.cfg.Neighbours}, Network: &m.net, Raft: m.replicate,
	})
	m.revoker = leases.NewRevoker(m.env, leases.RevokerConfig{
		In: m.revoking.Receiver(), Store: m.apply, Proposer: m.propose, Tracer: m.cfg.Tracer, Clock: m.meters.clock,
		Fence: m.fence,
	})
	m.suspender = leases.NewSuspender(m.env, m.fence, m.expire.Changes)
}

// buildMonitors builds the periodic checks, the alarms and the publisher.
func (m *Member) buildMonitors() {
	m.alarms = system.Alarms{Member: m, Log: m.log}
	m.versions = monitor.NewVersions(m.env, monitor.VersionsConfig{
		Raft: unfencedLeader{m}, Store: m.apply, Proposer: m.propose, Peers: peerClient{m.cfg.Neighbours},
		Ready: m.ready, Version: m.cfg.Version, DowngradeCheck: m.cfg.DowngradeCheck,
	})
	m.corruption = monitor.NewCorruption(m.env, monitor.CorruptionConfig{
		Raft: unfencedLeader{m}, Store: m.apply, Peers: peerClient{m.cfg.Neighbours},
		Barrier: m.propose.Barrier, RaiseAlarm: m.raiseCorrupt,
		Interval: m.cfg.CorruptCheck, CompactionInterval: m.cfg.CompactHashCheck,
	})
	m.disk = monitor.NewDisk(m.env, monitor.DiskConfig{
		Raft: m.replicate, WriteDuration: m.persist.Stalled, Successors: m.leadership.Successors,
		StallMax: m.cfg.diskStallMax(),
	})
	m.learners = monitor.NewLearners(m.env, monitor.LearnersConfig{
		Raft: m.replicate, Store: m.apply, Peers: peerClient{m.cfg.Neighbours}, Fenced: m.PeerFenced,
	})
	m.buildRoles()
	m.publisher = system.NewPublisher(m.env, system.PublisherConfig{
		Name: m.cfg.Name, ClientURLs: m.cfg.AdvertiseClientURLs, ClusterID: m.boot.ClusterID,
		Store: m.apply, Proposer: m.propose, DecideVersion: m.versions.Decide, Ready: m.ready,
	})
}

func (c *Config) diskStallMax() time.Duration {
	if c.DiskStallMax > 0 {
		return c.DiskStallMax
	}
	return c.Election
}

// tick sends ticks to all stages. A pending tick is replaced, never queued.
func (m *Member) tick(ctx context.Context) error {
	heartbeat := time.NewTicker(m.cfg.Heartbeat)
	defer heartbeat.Stop()
	pulse := time.NewTicker(100 * time.Millisecond)
	defer pulse.Stop()
	for {
		select {
		case <-heartbeat.C:
			m.replicate.Tick()
		case <-pulse.C:
			m.propose.Tick()
			m.watch.Tick()
			m.expire.Tick()
		case <-ctx.Done():
			return ctx.Err()
		case <-m.stopping:
			return nil
		}
	}
}

func (m *Member) runAlarms(ctx context.Context) error { return m.alarms.Run(ctx, m.env, m.noSpace) }
