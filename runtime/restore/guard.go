package restore

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/internal/periodic"
	"sluice/internal/text"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
)

// peerTimeout bounds one round of requests, and so the delay that an unreachable founding member adds to a start.
const peerTimeout = time.Second

const restoreAgain = "move this member's data aside, and run sluice restore with the same file, " +
	"--initial-cluster, --initial-cluster-token and --bump-revision as on the others"

// GuardConfig connects a Guard to its member.
type GuardConfig struct {
	ClusterID uint64
	Members   func() []members.Member
	Empty     func() bool // the store has never held a key
	// Cluster requests a peer's cluster ID and member list.
	Cluster func(ctx context.Context, urls []string) (uint64, []ask.Member, error)
}

// Guard stops a member that has missed its cluster's restore. Such a member has another cluster ID, so it cannot join
// the restored ones, but a majority of them would form an empty cluster at the same addresses.
//
// Only peers that have never served in this member's cluster are asked, so an established cluster sends no request.
type Guard struct {
	env worker.Env
	cfg GuardConfig

	expelled atomic.Pointer[[]uint64] // the cluster IDs of peers that have missed this member's restore
	warned   map[uint64]uint64        // the last reported cluster ID by member ID; owned by Run
}

// NewGuard returns a Guard for the member env.
func NewGuard(env worker.Env, cfg GuardConfig) *Guard {
	return &Guard{env: env, cfg: cfg, warned: map[uint64]uint64{}}
}

// Check returns an error if this member must not serve. Call it before the member gets ready.
func (g *Guard) Check(ctx context.Context) error {
	ctx, cancel := worker.UntilStop(ctx, g.env)
	defer cancel()
	return g.judge(g.survey(ctx))
}

// Run repeats Check until all members have served, because a restored peer can start at any time.
func (g *Guard) Run(ctx context.Context) error {
	work, cancel := worker.UntilStop(ctx, g.env)
	defer cancel()
	for {
		local, peers := g.survey(work)
		if err := g.judge(local, peers); err != nil {
			return err
		}
		g.expel(local, peers)
		pause := periodic.OnGrid(g.env.Election)
		if local.unused() {
			pause = g.env.Heartbeat
		}
		if err := worker.Sleep(ctx, g.env, pause); err != nil {
			return err
		}
	}
}

// Expels reports whether the members of another cluster have missed this member's restore. etcd has no Guard, but it
// stops when a peer responds that it was removed. Any goroutine may call Expels.
func (g *Guard) Expels(cluster uint64) bool {
	ids := g.expelled.Load()
	return ids != nil && slices.Contains(*ids, cluster)
}

// survey describes this member, and the peers that respond although they have never served in its cluster.
func (g *Guard) survey(ctx context.Context) (local origin, peers []origin) {
	local = origin{self: g.env.ID, cluster: g.cfg.ClusterID}
	var awaited []members.Member
	for _, m := range g.cfg.Members() {
		local.members = append(local.members, ask.Member(m))
		if m.ID != local.self && !hasServed(ask.Member(m)) {
			awaited = append(awaited, m)
		}
	}
	if len(awaited) == 0 || !local.plain() && !local.unused() {
		return local, nil
	}
	peers = peercall.FanOut(ctx, awaited, peerTimeout, func(ctx context.Context, m members.Member) origin {
		cluster, list, err := g.cfg.Cluster(ctx, m.PeerURLs)
		i := slices.IndexFunc(list, func(x ask.Member) bool { return sameURLs(x, ask.Member(m)) })
		if err != nil || i < 0 {
			return origin{}
		}
		return origin{self: list[i].ID, cluster: cluster, members: list}
	})
	return local, slices.DeleteFunc(peers, func(peer origin) bool { return !local.rival(peer) })
}

// judge returns an error if this member must stop. The transport may not have logged the mismatch by then, and start
// scripts wait for etcd's error text to learn that a data directory belongs to another cluster.
func (g *Guard) judge(local origin, peers []origin) error {
	err := g.verdict(local, peers)
	if err != nil {
		g.env.Log.Warn("a peer belongs to another cluster", zap.String("error", "cluster ID mismatch"))
	}
	return err
}

func (g *Guard) verdict(local origin, peers []origin) error {
	for _, peer := range peers {
		if local.missed(peer) {
			return fmt.Errorf("this member has missed a restore: %s was restored from a backup as cluster %x, but this "+
				"member started empty, or was restored by another tool, as cluster %x; %s. If this member has the "+
				"right data, stop that peer and start this member again",
				peer.describe(), peer.cluster, local.cluster, restoreAgain)
		}
	}
	if len(peers) > 0 && local.outnumbered(peers, g.cfg.Empty()) {
		return fmt.Errorf("this member has missed a restore, or was restored from another file or with another bump: "+
			"its cluster %x cannot reach a quorum, and %s belongs to cluster %x; %s. If there was no restore, move "+
			"this member's data aside and join that cluster with --initial-cluster-state existing",
			local.cluster, peers[0].describe(), peers[0].cluster, restoreAgain)
	}
	return nil
}

// expel records the peers that have missed this member's restore, and logs each peer of another cluster once.
func (g *Guard) expel(local origin, peers []origin) {
	var ids []uint64
	for _, peer := range peers {
		if peer.missed(local) {
			ids = append(ids, peer.cluster)
		}
		if !local.plain() && g.warned[peer.self] != peer.cluster {
			g.warned[peer.self] = peer.cluster
			g.env.Log.Error("a peer was not restored like this member; restore it with the same file, token and bump",
				zap.String("peer", peer.describe()), zap.String("remote-peer-cluster-id", text.Hex(peer.cluster)),
				zap.String("local-member-cluster-id", text.Hex(local.cluster)))
		}
	}
	g.expelled.Store(&ids)
}

// describe names a peer. Its URLs may hold a password, so they are left out.
func (o origin) describe() string {
	i := slices.IndexFunc(o.members, func(m ask.Member) bool { return m.ID == o.self })
	return fmt.Sprintf("member %q (%x)", o.members[i].Name, o.self)
}
