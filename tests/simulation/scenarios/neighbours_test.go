package scenarios

import (
	"context"
	"errors"

	"sluice/stages/propose"
	"sluice/stages/replicate/peer/ask"
)

// neighbours answers what members ask each other beside raft, as the peer URLs' HTTP handlers do.
type neighbours struct {
	c    *cluster
	self *member
}

var errRefused = errors.New("connection refused")

// at is the running member with one of the URLs that a message from self would reach.
func (n neighbours) at(urls []string) (*process, error) {
	for _, m := range n.c.all() {
		for _, u := range urls {
			p := m.process()
			if m.cfg.AdvertisePeerURLs[0] != u || p == nil {
				continue
			}
			if own := n.self.process(); own != nil && !n.c.net.Passes(own.MemberID(), p.MemberID()) {
				return nil, errRefused
			}
			return p, nil
		}
	}
	return nil, errRefused
}

func (n neighbours) leader(urls []string) (*process, error) {
	p, err := n.at(urls)
	if err == nil && p.Leader() != p.MemberID() {
		return nil, propose.ErrNoLeader
	}
	return p, err
}

func (n neighbours) Version(_ context.Context, urls []string) (server, cluster string, err error) {
	p, err := n.at(urls)
	if err != nil {
		return "", "", err
	}
	view := p.View()
	defer view.Release()
	cluster = view.Members.ClusterVersion()
	if cluster == "" {
		cluster = "not_decided"
	}
	return "3.7.3", cluster, nil
}

func (n neighbours) Cluster(_ context.Context, urls []string) (uint64, []ask.Member, error) {
	p, err := n.at(urls)
	if err != nil {
		return 0, nil, err
	}
	view := p.View()
	defer view.Release()
	var list []ask.Member
	for _, x := range view.Members.List() {
		list = append(list, ask.Member(x))
	}
	return p.ClusterID(), list, nil
}

func (n neighbours) DowngradeEnabled(context.Context, []string) (bool, error) { return false, nil }

func (n neighbours) Renew(ctx context.Context, urls []string, id int64) (int64, error) {
	p, err := n.leader(urls)
	if err != nil {
		return 0, err
	}
	return p.Renew(ctx, id)
}

func (n neighbours) TimeToLive(ctx context.Context, urls []string, id int64) (granted, remaining int64, err error) {
	p, err := n.leader(urls)
	if err != nil {
		return 0, 0, err
	}
	return p.TimeToLive(ctx, id)
}

func (n neighbours) Promote(context.Context, []string, uint64, string) ([]ask.Member, error) {
	return nil, errRefused // clients try every member, the leader among them
}

func (n neighbours) HashKV(_ context.Context, urls []string, rev int64) (ask.Hash, error) {
	p, err := n.at(urls)
	if err != nil {
		return ask.Hash{}, err
	}
	view := p.View()
	defer view.Release()
	hash, compact, at, err := view.KV.HashKV(rev)
	return ask.Hash{Revision: view.KV.Revision(), HashRevision: at, CompactRevision: compact, Hash: hash}, err
}
