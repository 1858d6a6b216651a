package rpc

import (
	"context"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/runtime/address"
	"sluice/runtime/member"
	"sluice/runtime/reconfig"
	"sluice/stages/apply/members"
)

// peerStatus is the optional part of a Member that knows what its peers announce.
type peerStatus interface {
	CheckAdd(ctx context.Context, added members.Member) error
	PeerFenced(id uint64) bool
}

// memberChecks reports whether the Member checks membership changes itself, where they enter the log.
func (s *Server) memberChecks() bool {
	_, ok := s.m.(*member.Member)
	return ok
}

// check runs the check of package reconfig for any other Member.
func (s *clusterServer) check(ctx context.Context, cc *raftpb.ConfChange) error {
	if s.memberChecks() {
		return nil
	}
	peers, announced := s.m.(peerStatus)
	checker := reconfig.Checker{
		Members: s.table, SameURL: address.SameURL, Log: s.logger,
		Fenced:       func(id uint64) bool { return announced && peers.PeerFenced(id) },
		LearnerLimit: func(*members.Table, members.Member) error { return nil }, // left to CheckAdd
		ActiveSince: func(id uint64) time.Time {
			if since := s.m.ActiveSince(id); !since.IsZero() {
				return time.Now().Add(since.Sub(s.cfg.Now())) // the checker uses the real clock
			}
			return time.Time{}
		},
	}
	if !reconfig.IsPromotion(cc) {
		return checker.Early(cc)
	}
	if s.m.Leader() != s.m.MemberID() {
		return reconfig.ErrAskLeader
	}
	if err := s.applied(ctx); err != nil {
		return err
	}
	if err := s.m.LearnerReady(ctx, cc.GetNodeId()); err != nil {
		return err
	}
	return checker.ReadyPromotion(cc)
}
