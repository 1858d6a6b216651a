package compat

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"sluice/internal/periodic"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
)

const (
	peerTimeout   = time.Second // bounds the requests to peers, which may all be down
	watchInterval = 2 * time.Second
)

// ErrOldPeer matches the errors about a peer that is too old.
var ErrOldPeer = errors.New("a member is too old")

// Peers queries the members of a running cluster.
type Peers interface {
	peercall.VersionClient
	Cluster(ctx context.Context, urls []string) (id uint64, members []ask.Member, err error)
}

// checkPeers returns an error if one of others responds, belongs to cluster and is too old.
func checkPeers(ctx context.Context, peers Peers, cluster uint64, others []members.Member) error {
	for _, err := range peercall.FanOut(ctx, others, peerTimeout, func(ctx context.Context, m members.Member) error {
		server, _, err := peers.Version(ctx, m.PeerURLs)
		tooOld := CheckServer(m.PeerURLs, server)
		if err != nil || tooOld == nil {
			return nil
		}
		if id, _, err := peers.Cluster(ctx, m.PeerURLs); err != nil || id != cluster {
			return nil
		}
		return tooOld
	}) {
		if err != nil {
			return err
		}
	}
	return nil
}

// CheckServer returns an error if server, the version that the peer at urls has reported, is too old.
func CheckServer(urls []string, server string) error {
	if version, err := members.ParseVersion(server); err != nil || !version.Less(oldest) {
		return nil
	}
	return fmt.Errorf("%w: the one at %s runs etcd %s, and Sluice forms a cluster only with etcd 3.6 and later; "+
		"upgrade every member to etcd 3.6 first, one minor version at a time, or move the data to a new cluster with "+
		"`etcdctl snapshot save backup.db` and `sluice restore backup.db`, which leaves out v2 keys; %s",
		ErrOldPeer, strings.Join(urls, ","), server, seeManual)
}

// CheckPeers asks the other members for their versions, unless the cluster version already rules out old ones.
func (d *Directory) CheckPeers(ctx context.Context, peers Peers) error {
	if !d.clusterVersion().Less(oldest) {
		return nil
	}
	identity := d.log.Contents.Metadata
	return checkPeers(ctx, peers, identity.ClusterID, peercall.Others(d.loggedMembers(math.MaxUint64), identity.NodeID))
}

// Watch returns an error once a member of cluster turns out to be too old. The transport rejects such peers, so a
// member that has started before them would wait forever. Watch returns nil when the cluster version rules them out.
func Watch(ctx context.Context, env worker.Env, peers Peers, cluster uint64, table func() *members.Table) error {
	ticker := periodic.NewTicker(watchInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-env.Stopping:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
		t := table()
		if members.AtLeast(t.ClusterVersion(), oldest.Major, oldest.Minor) {
			return nil
		}
		if err := checkPeers(ctx, peers, cluster, peercall.Others(t.List(), env.ID)); err != nil {
			return err
		}
	}
}
