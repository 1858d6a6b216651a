package bootstrap

import (
	"context"
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
)

// Founding is the identity and the first log entries of a member of a new cluster.
type Founding struct {
	MemberID, ClusterID uint64
	Members             []members.Member // sorted by ID
	Entries             []*raftpb.Entry  // one per member, in term 1
}

// Found validates the initial cluster of c as a first start does. It contacts no peer and touches no file.
func Found(ctx context.Context, c Config) (Founding, error) {
	c.Peers, c.Founders = noPeers{}, nil
	f, err := c.newCluster(ctx)
	if err != nil {
		return Founding{}, err
	}
	return Founding{MemberID: f.local, ClusterID: f.cluster, Members: f.members, Entries: f.entries()}, nil
}

// noPeers implements the one method that newCluster calls.
type noPeers struct{ Peers }

func (noPeers) Cluster(context.Context, []string) (uint64, []ask.Member, error) {
	return 0, nil, errors.ErrUnsupported
}
