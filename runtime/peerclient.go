package runtime

import (
	"context"

	"sluice/runtime/internal/remote"
)

// peerClient converts the results of Neighbours to the types of the internal packages, which cannot import runtime.
type peerClient struct{ Neighbours }

func (p peerClient) Cluster(ctx context.Context, urls []string) (uint64, []remote.Member, error) {
	id, list, err := p.Neighbours.Cluster(ctx, urls)
	return id, remoteMembers(list), err
}

func (p peerClient) Promote(ctx context.Context, urls []string, id uint64, token string) ([]remote.Member, error) {
	list, err := p.Neighbours.Promote(ctx, urls, id, token)
	return remoteMembers(list), err
}

func (p peerClient) HashKV(ctx context.Context, urls []string, rev int64) (remote.Hash, error) {
	hash, err := p.Neighbours.HashKV(ctx, urls, rev)
	return remote.Hash(hash), err
}

func remoteMembers(list []NeighbourMember) (converted []remote.Member) {
	for _, m := range list {
		converted = append(converted, remote.Member(m))
	}
	return converted
}
