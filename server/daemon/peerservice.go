package daemon

import (
	"context"
	"time"

	"sluice/server/rpc"
	"sluice/server/web"
	"sluice/stages/apply/members"
)

// caughtUpMax is how long another member's lease request waits for this member's applied index.
const caughtUpMax = time.Second

// peerService implements the requests that peers send to this member.
type peerService struct {
	memberAdapter
	clients *rpc.Server
	timeout time.Duration // of a read barrier
}

var _ web.PeerSide = peerService{}

// PeerMembers lists the members as the peer URLs show them.
func (p peerService) PeerMembers() []web.PeerMember {
	return peerMembers(p.Tables().Members.List())
}

func peerMembers(list []members.Member) []web.PeerMember {
	out := make([]web.PeerMember, 0, len(list))
	for _, x := range list {
		out = append(out, web.PeerMember(x))
	}
	return out
}

// PromoteLearner promotes a learner with the permissions of token.
func (p peerService) PromoteLearner(ctx context.Context, id uint64, token string) ([]web.PeerMember, error) {
	list, err := p.clients.Promote(rpc.WithToken(ctx, token), id)
	if err != nil {
		return nil, err
	}
	return peerMembers(list), nil
}

// CaughtUp waits until what is committed now has been applied.
func (p peerService) CaughtUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, caughtUpMax)
	defer cancel()
	return p.Applied(ctx, p.CommitIndex())
}

// RenewLease renews a lease locally, without forwarding.
func (p peerService) RenewLease(ctx context.Context, id int64) (int64, error) {
	return p.RenewHere(ctx, id)
}

// LeaseTimeToLive reads a lease's TTL locally, without forwarding.
func (p peerService) LeaseTimeToLive(ctx context.Context, id int64) (granted, remaining int64, err error) {
	return p.TimeToLiveHere(ctx, id)
}

// LeaseKeys are the keys that are attached to a lease.
func (p peerService) LeaseKeys(ctx context.Context, id int64) (keys [][]byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, caughtUpMax)
	defer cancel()
	if err := p.AwaitAnnounced(ctx); err != nil {
		return nil, err
	}
	view := p.View()
	defer view.Release()
	view.Leases.Keys(id, func(key string) bool {
		keys = append(keys, []byte(key))
		return true
	})
	return keys, nil
}

// DowngradeEnabled says whether the cluster is being downgraded, after a read barrier.
func (p peerService) DowngradeEnabled(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	if err := p.Barrier(ctx, nil); err != nil {
		return false, err
	}
	return p.Tables().Members.Downgrade().Enabled, nil
}

// HashKV hashes the keys of this member.
func (p peerService) HashKV(ctx context.Context, rev int64) (web.PeerHash, error) {
	view := p.View()
	defer view.Release()
	hash, compact, at, err := view.KV.HashKVContext(ctx, rev)
	if err != nil {
		return web.PeerHash{}, err
	}
	return web.PeerHash{Revision: view.KV.Revision(), Hash: hash, CompactRevision: compact, HashRevision: at}, nil
}
