package monitor

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.uber.org/zap"

	"sluice/internal/periodic"
	"sluice/internal/text"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/system"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/propose"
)

// versionInterval is how often the leader compares the cluster version with the members' versions.
const versionInterval = 4 * time.Second

// VersionsConfig connects a Versions monitor to its member.
type VersionsConfig struct {
	Raft           Leader
	Store          system.Store
	Proposer       system.Proposer
	Peers          peercall.VersionClient
	Ready          <-chan struct{} // closed once the member is published
	Version        members.Version // of this server
	DowngradeCheck time.Duration   // interval between checks for a completed downgrade; 0 disables them
}

// Versions keeps the cluster version at the lowest release among the members. It acts only on the leader.
type Versions struct {
	env     worker.Env
	cfg     VersionsConfig
	elected worker.Signal
}

// NewVersions returns a Versions monitor for the member env.
func NewVersions(env worker.Env, cfg VersionsConfig) *Versions {
	return &Versions{env: env, cfg: cfg, elected: worker.NewSignal()}
}

// Elected tells Run that this member has applied the first entry of a term that it leads. It never blocks.
func (m *Versions) Elected() { m.elected.Notify() }

// Run checks the cluster version after each election and periodically, and ends a completed downgrade.
//
// Rule: contract/disk-and-peer.md sections 6.2 and 6.4.
func (m *Versions) Run(ctx context.Context) error {
	select {
	case <-m.cfg.Ready: // a single member calls Decide before it becomes ready
	case <-ctx.Done():
		return ctx.Err()
	case <-m.env.Stopping:
		return nil
	}
	ticker := periodic.NewTicker(versionInterval)
	defer ticker.Stop()
	var downgrades <-chan time.Time
	if m.cfg.DowngradeCheck > 0 {
		t := periodic.NewTicker(m.cfg.DowngradeCheck)
		defer t.Stop()
		downgrades = t.C
	}
	for {
		var err error
		select {
		case <-m.elected:
			err = m.Decide(ctx)
		case <-ticker.C:
			err = m.Decide(ctx)
		case <-downgrades:
			err = m.endDowngrade(ctx)
		case <-ctx.Done():
			return ctx.Err()
		case <-m.env.Stopping:
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// Decide proposes a new cluster version if this member leads and the members' versions require one. It returns an
// error only if ctx has ended.
func (m *Versions) Decide(ctx context.Context) error {
	if m.cfg.Raft.LeaderTerm() == 0 {
		return nil
	}
	lowest, all := m.lowestVersion(ctx)
	tables := m.cfg.Store.Tables()
	version, downgrade := tables.Members.ClusterVersion(), tables.Members.Downgrade()
	target := nextVersion(version, downgrade, lowest, all)
	if target == "" || m.cfg.Raft.LeaderTerm() == 0 {
		return ctx.Err()
	}
	m.env.Log.Info("updating cluster version using v3 API", zap.String("from", version), zap.String("to", target))
	req := &pb.InternalRaftRequest{ClusterVersionSet: &membershippb.ClusterVersionSetRequest{Ver: target}}
	if err := m.propose(ctx, req); err != nil && ctx.Err() == nil {
		m.env.Log.Warn("failed to update cluster version", zap.String("to", target), zap.Error(err))
	} else if err == nil {
		m.env.Log.Info("cluster version is updated", zap.String("cluster-version", target))
	}
	return ctx.Err()
}

// lowestVersion returns the lowest release among the members, and whether all of them reported one.
func (m *Versions) lowestVersion(ctx context.Context) (lowest members.Version, all bool) {
	lowest = m.cfg.Version.Release()
	for _, v := range m.peerVersions(ctx) {
		server, err := members.ParseVersion(v.Server)
		if v.Err != nil || err != nil {
			m.env.Log.Warn("failed to get version",
				zap.String("remote-member-id", text.Hex(v.ID)), zap.NamedError("error", v.Err))
			return members.Version{}, false
		}
		server = server.Release()
		if server.Less(lowest) {
			lowest = server
		}
	}
	return lowest, true
}

func (m *Versions) peerVersions(ctx context.Context) []peercall.Version {
	peers := peercall.Others(m.cfg.Store.Tables().Members.List(), m.env.ID)
	return peercall.Versions(ctx, m.cfg.Peers, peers, m.env.RequestTimeout)
}

// nextVersion returns the new cluster version, or "" for no change. lowest and all are the results of lowestVersion.
func nextVersion(version string, downgrade members.Downgrade, lowest members.Version, all bool) string {
	current, err := members.ParseVersion(version)
	switch {
	case err != nil && all:
		return lowest.String()
	case err != nil:
		return peercall.MinClusterVersion.String()
	case !all:
		return ""
	case downgrade.Enabled:
		target, err := members.ParseVersion(downgrade.TargetVersion)
		if err == nil && target.Major == current.Major && target.Minor == current.Minor-1 &&
			target.Minor == lowest.Minor-1 {
			return target.Release().String()
		}
		return ""
	case current.Major == lowest.Major && current.Less(lowest):
		return lowest.String()
	}
	return ""
}

// endDowngrade ends the downgrade once every member runs its target.
func (m *Versions) endDowngrade(ctx context.Context) error {
	downgrade := m.cfg.Store.Tables().Members.Downgrade()
	if m.cfg.Raft.LeaderTerm() == 0 || !downgrade.Enabled {
		return nil
	}
	target, err := members.ParseVersion(downgrade.TargetVersion)
	if err != nil {
		return nil // no member can run it
	}
	versions := append(m.peerVersions(ctx), peercall.Version{ID: m.env.ID, Server: m.cfg.Version.String()})
	for _, v := range versions {
		server, err := members.ParseVersion(v.Server)
		if v.Err != nil || err != nil || server.Release() != target.Release() {
			return ctx.Err()
		}
	}
	m.env.Log.Info("the cluster has been downgraded", zap.String("cluster-version", target.String()))
	req := &pb.InternalRaftRequest{DowngradeInfoSet: &membershippb.DowngradeInfoSetRequest{}}
	if err := m.propose(ctx, req); err != nil && ctx.Err() == nil {
		m.env.Log.Warn("failed to cancel downgrade", zap.Error(err))
	}
	return ctx.Err()
}

func (m *Versions) propose(ctx context.Context, req *pb.InternalRaftRequest) error {
	_, err := m.cfg.Proposer.Propose(ctx, system.AsRoot(m.cfg.Store, req), propose.System)
	return err
}
