package rpc

import (
	"context"
	"errors"
	"net/http"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"sluice/internal/event"
	"sluice/runtime/reconfig"
	"sluice/stages/apply/members"
	"sluice/stages/propose"
	"sluice/stages/replicate/peer/ask"
)

// MemberPromote makes a learner a voter.
//
// Rule: contract/client-api.md section 10.4.
func (s *clusterServer) MemberPromote(
	ctx context.Context, r *pb.MemberPromoteRequest,
) (*pb.MemberPromoteResponse, error) {
	list, err := s.Promote(ctx, r.ID)
	if err != nil {
		return nil, err
	}
	s.recordChange(ctx, list, r.ID, event.Promoted)
	return &pb.MemberPromoteResponse{Header: s.clusterHeader(), Members: listed(list)}, nil
}

// WithToken makes ctx that of a caller who has shown token, as the requests that other members pass on do.
func WithToken(ctx context.Context, token string) context.Context {
	if token == "" {
		return ctx
	}
	return metadata.NewIncomingContext(ctx, metadata.Pairs(rpctypes.TokenFieldNameGRPC, token))
}

// Promote makes the learner id a voter, and returns the members after it. It follows changes of leader until the
// request timeout. The error may be a sentinel or a status.
func (s *Server) Promote(ctx context.Context, id uint64) ([]members.Member, error) {
	if err := s.clusterAdmin(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.cfg.RequestTimeout, propose.ErrTimeout)
	defer cancel()
	for lost := false; ; {
		switch list, err := s.promoteOnce(ctx, id); {
		case errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case errors.Is(err, propose.ErrTimeoutLeaderFail):
			lost = true
		case lost && errors.Is(err, members.ErrNotLearner): // the earlier attempt has taken effect
			err = s.barrierForWrite(ctx)
			return s.m.Tables().Members.List(), err
		case !errors.Is(err, propose.ErrNoLeader):
			return list, err
		}
		again := time.NewTimer(s.cfg.ElectionTimeout / leaderPolls)
		select {
		case <-again.C:
		case <-s.m.Done():
			again.Stop()
			return nil, propose.ErrStopped
		case <-ctx.Done():
			again.Stop()
			return nil, context.Cause(ctx)
		}
	}
}

// promoteOnce proposes the promotion. A leader that runs etcd or an older release checks only promotions that it is
// asked for over HTTP, and it identifies the caller only by a token.
func (s *Server) promoteOnce(ctx context.Context, id uint64) ([]members.Member, error) {
	c, leads := &clusterServer{Server: s}, s.m.Leader() == s.m.MemberID()
	policy := c.policy(ctx)
	policy.Count = !leads
	list, err := c.changeBy(ctx, policy, members.Promote(id))
	if !errors.Is(err, reconfig.ErrAskLeader) {
		if leads && err == nil {
			s.cfg.Metrics.LearnerPromoteSuccesses.Inc()
		} else if leads && !errors.Is(err, propose.ErrNoLeader) {
			s.cfg.Metrics.LearnerPromoteFailures.WithLabelValues(err.Error()).Inc()
		}
		return list, err
	}
	md, _ := metadata.FromIncomingContext(ctx)
	token, _ := tokenOf(md)
	list, err = s.m.AskPromote(ctx, id, token)
	refusal, refused := errors.AsType[*ask.StatusError](err)
	if refused && refusal.Code == http.StatusInternalServerError && token == "" && s.authTable().Enabled() {
		return nil, errPromoteNeedsToken
	}
	return list, err
}
