package member

import (
	"context"
	"time"

	"sluice/internal/periodic"
	"sluice/runtime/start/compare"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/leadership"
	"sluice/runtime/workers/leases"
	"sluice/runtime/workers/monitor"
	"sluice/runtime/workers/snapshots"
	"sluice/runtime/workers/system"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
)

// buildRaftWorkers builds the components that replicate and the network call. A Stepped member has them too.
func (m *Member) buildRaftWorkers() {
	m.leadership = leadership.New(m.env, leadership.Config{
		Raft: m.replicate, Network: &m.net, Removed: m.removed, TickAdvance: m.cfg.TickAdvance,
		Fenced: m.fence.Fenced, Board: m.board, Lifetime: func() context.Context { return m.loops.Context() },
		Space:    func() *announce.Space { return m.space.LastStatus() }, // these two are built later
		Stall:    func() time.Duration { return m.disk.Stall() },
		Handover: m.cfg.SlowLeaderHandover,
		Usage: func() leadership.Usage {
			usage := m.cfg.CPU()
			usage.SentBytes, usage.LogBytes = m.net.traffic()
			return usage
		},
		SteppedDown: func(reason string) { m.cfg.Metrics.Own.StepDowns.WithLabelValues(reason).Inc() },
		Pinged:      m.cfg.Metrics.Own.HandoverPings.Inc,
		ClearLink:   m.net.clearLink,
		Urgent: func() bool { // the leader uploads the archive, from its WAL
			return m.cfg.DiskStallMax > 0 || m.cfg.Archive.URL != "" || m.replicate.NeedsDisk() || m.backend.HalfFull()
		},
	})
	m.snapshots = snapshots.New(m.env, snapshots.Config{
		Raft: m.replicate, Store: m.apply, Draining: m.backend.Draining, LearnersMax: m.cfg.LearnersMax, Fence: m.fence,
	})
}

// buildLeases connects the expire stage to the cluster.
func (m *Member) buildLeases() {
	m.leases = leases.NewRouter(m.env, leases.RouterConfig{
		Local: m.localLeases(), Peers: m.cfg.Neighbours, Network: &m.net, Raft: m.replicate,
		Progress: m, Trail: m.meters.trails.Leases,
	})
	m.revoker = leases.NewRevoker(m.env, leases.RevokerConfig{
		In: m.revoking.Receiver(), Store: m.apply, Proposer: m.propose, Tracer: m.cfg.Tracer, Clock: m.meters.clock,
		Fence: m.fence,
	})
	m.suspender = leases.NewSuspender(m.env, m.fence, m.expire.Changes)
}

// buildMonitors builds the periodic checks and the publisher.
func (m *Member) buildMonitors() {
	proposer := system.NewTimed(m.propose, m.cfg.Metrics.RequestDuration)
	m.versions = monitor.NewVersions(m.env, monitor.VersionsConfig{
		Raft: unfencedLeader{m}, Store: m.apply, Proposer: proposer, Peers: m.cfg.Neighbours,
		Ready: m.ready, Version: m.cfg.Version, DowngradeCheck: m.cfg.DowngradeCheck,
	})
	m.corruption = monitor.NewCorruption(m.env, monitor.CorruptionConfig{
		Raft: unfencedLeader{m}, Store: m.apply, Peers: m.cfg.Neighbours,
		Barrier: m.propose.Barrier, RaiseAlarm: m.raiseCorrupt,
		RequestScrub: func() { m.scrubber.RequestPass() }, // the scrubber is built later
		Interval:     m.cfg.CorruptCheck, CompactionInterval: m.cfg.CompactHashCheck,
	})
	m.disk = monitor.NewDisk(m.env, monitor.DiskConfig{
		WriteDuration: m.persist.Stalled, StallMax: m.cfg.diskStallMax(), Board: m.board,
		Voters: func() []members.Member { return m.net.Members().Voters() },
	})
	m.service = monitor.NewService(m.env, m.replicate, &m.net)
	m.learners = monitor.NewLearners(m.env, monitor.LearnersConfig{
		Raft: m.replicate, Store: m.apply, Peers: m.cfg.Neighbours, Fenced: m.PeerFenced,
		Connected: func(id uint64) bool { return m.net.ConnectedFor(id, 0) },
	})
	m.publisher = system.NewPublisher(m.env, system.PublisherConfig{
		Name: m.cfg.Name, ClientURLs: m.cfg.AdvertiseClientURLs, ClusterID: m.boot.ClusterID,
		Store: m.apply, Proposer: proposer, DecideVersion: m.versions.Decide, Ready: m.ready,
		AwaitRole: func(ctx context.Context) error { // these are built later
			if err := m.comparison.Await(ctx); err != nil {
				return err
			}
			if err := m.net.announce(ctx); err != nil {
				return err
			}
			return m.promotion.Await(ctx, m.env)
		},
	})
	m.comparison = compare.New(m.env, compare.Config{
		Wanted: m.comparesHistory, Store: m.apply, Network: &m.net, Fence: m.fence, Applied: m.Applied,
		Publish: m.publisher.Repeat, Damaged: func() bool { return m.board.Local().ChangedValues > 0 },
	})
}

// wantsComparison reports whether this start compares the member's history with its peers'. A new member has only the
// present cluster's. Damage in a database that etcd has written is left to etcd's checks if they are on, because a
// fence would keep them from raising the alarm that their operator expects.
func (m *Member) wantsComparison() bool {
	r := m.backend.Acquire()
	defer r.Release()
	checked := m.cfg.CorruptCheck > 0 || m.cfg.CompactHashCheck > 0
	return m.boot.Existing && (!checked || backend.StoredRecordSum(r).Valid)
}

func (c *Config) diskStallMax() time.Duration {
	if c.DiskStallMax > 0 {
		return c.DiskStallMax
	}
	return c.Election
}

// tick sends ticks to all stages. A pending tick is replaced, never queued.
func (m *Member) tick(ctx context.Context) error {
	heartbeat := periodic.NewTicker(m.cfg.Heartbeat)
	if !m.cfg.OwnsProcess {
		heartbeat.Reset(m.cfg.Heartbeat) // leaves the grid, because members whose ticks coincide would split more votes
	}
	defer heartbeat.Stop()
	pulse := periodic.NewTicker(100 * time.Millisecond)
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

func (m *Member) runAlarms(ctx context.Context) error {
	return m.alarms.Run(ctx, m.env, m.noSpace, m.fence.Fenced)
}
