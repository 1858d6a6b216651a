package runtime

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.uber.org/zap"

	"sluice/stages/apply/members"
	"sluice/stages/propose"
)

// versionInterval is how often the leader compares the cluster version with its members' (contract 6.2).
const versionInterval = 4 * time.Second

// memberVersion is what a member reports of itself, or why it could not be read.
type memberVersion struct {
	id              uint64
	server, cluster string
	err             error
}

// askVersions asks all members at once, each for at most wait. The answers are in the order of list.
func askVersions(ctx context.Context, n Neighbours, list []members.Member, wait time.Duration) []memberVersion {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	out := make([]memberVersion, len(list))
	var asking sync.WaitGroup
	for i, m := range list {
		asking.Go(func() {
			out[i].id = m.ID
			out[i].server, out[i].cluster, out[i].err = n.Version(ctx, m.PeerURLs)
		})
	}
	asking.Wait()
	return out
}

// watchVersions keeps the cluster version at what all members serve, and ends a downgrade that is finished,
// while this member leads: at the first entry of its term, and then regularly.
//
// Rule: contract/disk-and-peer.md sections 6.2 and 6.4.
func (m *Member) watchVersions(ctx context.Context) error {
	select {
	case <-m.ready: // a member that is alone decides as it becomes ready
	case <-ctx.Done():
		return ctx.Err()
	case <-m.stopping:
		return nil
	}
	again := time.NewTicker(versionInterval)
	defer again.Stop()
	var downgrades <-chan time.Time
	if m.cfg.DowngradeCheck > 0 {
		t := time.NewTicker(m.cfg.DowngradeCheck)
		defer t.Stop()
		downgrades = t.C
	}
	for {
		var err error
		select {
		case <-m.leads:
			err = m.decideVersion(ctx)
		case <-again.C:
			err = m.decideVersion(ctx)
		case <-downgrades:
			err = m.endDowngrade(ctx)
		case <-ctx.Done():
			return ctx.Err()
		case <-m.stopping:
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// decideVersion proposes the cluster version that the members' versions call for, if this member leads and it
// is another one. The error is that ctx has ended.
func (m *Member) decideVersion(ctx context.Context) error {
	if m.leaderTerm() == 0 {
		return nil
	}
	lowest, all := m.lowestVersion(ctx)
	tables := m.apply.Tables()
	version, downgrade := tables.Members.ClusterVersion(), tables.Members.Downgrade()
	target := nextVersion(version, downgrade, lowest, all)
	if target == "" || m.leaderTerm() == 0 {
		return ctx.Err()
	}
	m.log.Info("updating cluster version using v3 API", zap.String("from", version), zap.String("to", target))
	req := &pb.InternalRaftRequest{ClusterVersionSet: &membershippb.ClusterVersionSetRequest{Ver: target}}
	if _, err := m.propose.Propose(ctx, m.asRoot(req), propose.System); err != nil && ctx.Err() == nil {
		m.log.Warn("failed to update cluster version", zap.String("to", target), zap.Error(err))
	} else if err == nil {
		m.log.Info("cluster version is updated", zap.String("cluster-version", target))
	}
	return ctx.Err()
}

// lowestVersion is the lowest release that a member serves; all says whether every member's is known.
func (m *Member) lowestVersion(ctx context.Context) (lowest members.Version, all bool) {
	lowest = m.cfg.Version.Release()
	for _, v := range m.memberVersions(ctx) {
		server, err := members.ParseVersion(v.server)
		if v.err != nil || err != nil {
			m.log.Warn("failed to get version", zap.String("remote-member-id", hex(v.id)), zap.NamedError("error", v.err))
			return members.Version{}, false
		}
		if server = server.Release(); server.Less(lowest) {
			lowest = server
		}
	}
	return lowest, true
}

// memberVersions asks all other members.
func (m *Member) memberVersions(ctx context.Context) []memberVersion {
	var others []members.Member
	for _, x := range m.apply.Tables().Members.List() {
		if x.ID != m.boot.local {
			others = append(others, x)
		}
	}
	if len(others) == 0 {
		return nil
	}
	return askVersions(ctx, m.cfg.Neighbours, others, m.cfg.requestTimeout())
}

// nextVersion is what the cluster version should become, empty when it is right. lowest is the lowest release
// among the members; all says whether every member told its own.
func nextVersion(version string, downgrade members.Downgrade, lowest members.Version, all bool) string {
	current, err := members.ParseVersion(version)
	switch {
	case err != nil && all:
		return lowest.String()
	case err != nil:
		return lowestClusterVersion.String()
	case !all:
		return ""
	case downgrade.Enabled:
		target, err := members.ParseVersion(downgrade.TargetVersion)
		if err == nil && target.Major == current.Major && target.Minor == current.Minor-1 && target.Minor == lowest.Minor-1 {
			return target.Release().String()
		}
		return ""
	case current.Major == lowest.Major && current.Less(lowest):
		return lowest.String()
	}
	return ""
}

// endDowngrade ends the downgrade once every member runs its target.
func (m *Member) endDowngrade(ctx context.Context) error {
	downgrade := m.apply.Tables().Members.Downgrade()
	if m.leaderTerm() == 0 || !downgrade.Enabled {
		return nil
	}
	target, err := members.ParseVersion(downgrade.TargetVersion)
	if err != nil {
		return nil // no member can run it
	}
	versions := append(m.memberVersions(ctx), memberVersion{id: m.boot.local, server: m.cfg.Version.String()})
	for _, v := range versions {
		server, err := members.ParseVersion(v.server)
		if v.err != nil || err != nil || server.Release() != target.Release() {
			return ctx.Err()
		}
	}
	m.log.Info("the cluster has been downgraded", zap.String("cluster-version", target.String()))
	req := &pb.InternalRaftRequest{DowngradeInfoSet: &membershippb.DowngradeInfoSetRequest{}}
	if _, err := m.propose.Propose(ctx, m.asRoot(req), propose.System); err != nil && ctx.Err() == nil {
		m.log.Warn("failed to cancel downgrade", zap.Error(err))
	}
	return ctx.Err()
}

// RunsSluice reports whether the peer id is connected and has identified itself as Sluice. A disconnected peer does
// not count, because it may restart as etcd on the same data directory.
func (m *Member) RunsSluice(id uint64) bool {
	return m.net.outer != nil && !m.net.activeSince(id).IsZero() && m.net.outer.Sluice(id)
}
