package daemon

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"sluice/runtime/member"
	"sluice/stages/apply/members"
	"sluice/stages/apply/mvcc"
	"sluice/stages/expire"
	"sluice/stages/replicate/peer/ask"
)

// peerClient sends requests to peers and maps their errors to the stages' sentinels.
type peerClient struct {
	*ask.Client                            // fixed
	hashes      atomic.Pointer[ask.Client] // written once this member knows its cluster, read by HashKV
	receivers   receivers
}

var _ member.Neighbours = (*peerClient)(nil)

// errNoCluster is returned for hash requests made before the cluster ID is known.
var errNoCluster = errors.New("the cluster ID is not known yet")

func (d *Daemon) askConfig(cluster uint64) ask.Config {
	return ask.Config{
		Cluster: cluster, TLSSource: d.dialTLS, Local: d.localAddr(), Timeout: dialExtra + d.cfg.Election,
		Receivers: &d.peerClient.receivers, Network: d.machine.Network,
	}
}

// dialExtra is added to the election timeout to give the peer dial timeout.
const dialExtra = time.Second

func (n *peerClient) close() {
	n.Close()
	if c := n.hashes.Load(); c != nil {
		c.Close()
	}
}

// withSentinel wraps a peer's error with the matching local sentinel.
func withSentinel(err error) error {
	for _, m := range []struct{ remote, sentinel error }{
		{ask.ErrLeaseNotFound, expire.ErrNotFound},
		{ask.ErrNotLeader, expire.ErrNotPrimary},
		{ask.ErrMemberNotFound, members.ErrIDNotFound},
		{ask.ErrNotLearner, members.ErrNotLearner},
		{ask.ErrNotReady, members.ErrLearnerNotReady},
		{ask.ErrFutureRevision, mvcc.ErrFutureRev},
		{ask.ErrCompacted, mvcc.ErrCompacted},
	} {
		if errors.Is(err, m.remote) {
			return fmt.Errorf("%w: %w", m.sentinel, err)
		}
	}
	return err
}

func (n *peerClient) Renew(ctx context.Context, urls []string, id int64) (int64, error) {
	ttl, err := n.Client.Renew(ctx, urls, id)
	return ttl, withSentinel(err)
}

func (n *peerClient) TimeToLive(ctx context.Context, urls []string, id int64) (granted, remaining int64, err error) {
	granted, remaining, err = n.Client.TimeToLive(ctx, urls, id)
	return granted, remaining, withSentinel(err)
}

func (n *peerClient) Promote(ctx context.Context, urls []string, id uint64, token string) ([]ask.Member, error) {
	list, err := n.Client.Promote(ctx, urls, id, token)
	return list, withSentinel(err)
}

func (n *peerClient) HashKV(ctx context.Context, urls []string, rev int64) (ask.Hash, error) {
	client := n.hashes.Load()
	if client == nil {
		return ask.Hash{}, errNoCluster
	}
	h, err := client.HashKV(ctx, urls, rev)
	return h, withSentinel(err)
}
