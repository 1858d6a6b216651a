package rpc

import (
	"context"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"sluice/internal/event"
	"sluice/runtime/address"
	"sluice/runtime/reconfig"
	"sluice/server/rpc/calltrace"
	"sluice/stages/apply/members"
)

// clusterServer has the Cluster RPCs.
type clusterServer struct {
	pb.UnimplementedClusterServer
	*Server
}

func (s *clusterServer) table() *members.Table {
	return s.m.Tables().Members
}

// clusterHeader is the header of all Cluster responses: without a revision.
func (s *clusterServer) clusterHeader() *pb.ResponseHeader { return s.messageHeader(0) }

func listed(list []members.Member) []*pb.Member {
	out := make([]*pb.Member, 0, len(list))
	for _, m := range list {
		out = append(out, &pb.Member{
			ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, IsLearner: m.IsLearner,
		})
	}
	return out
}

// MemberList lists the members that this member knows, after a barrier if asked for one.
func (s *clusterServer) MemberList(ctx context.Context, r *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	if r.Linearizable {
		if err := s.m.Barrier(ctx, calltrace.TripOf(ctx)); err != nil {
			return nil, err
		}
	}
	if err := s.known(ctx); err != nil {
		return nil, err
	}
	return &pb.MemberListResponse{Header: s.clusterHeader(), Members: listed(s.table().List())}, nil
}

// MemberAdd adds a voter or a learner. Its URLs are checked before the caller's rights.
//
// Rule: contract/client-api.md section 10.1.
func (s *clusterServer) MemberAdd(ctx context.Context, r *pb.MemberAddRequest) (*pb.MemberAddResponse, error) {
	urls, err := parsePeerURLs(r.PeerURLs)
	if err != nil {
		return nil, rpctypes.ErrGRPCMemberBadURLs
	}
	if err := s.clusterAdmin(ctx); err != nil {
		return nil, err
	}
	learner := r.IsLearner || s.cfg.LearnerFirst
	peers := urls.StringSlice()
	m := members.Member{ID: members.AddedID(peers, s.cfg.Now().Unix()), PeerURLs: peers, IsLearner: learner}
	if err := s.guardAdd(ctx, peers); err != nil {
		return nil, err
	}
	if own, ok := s.m.(peerStatus); ok && !s.memberChecks() {
		if err := own.CheckAdd(ctx, m); err != nil {
			return nil, err
		}
	}
	list, err := s.change(ctx, members.Add(m))
	if err != nil {
		return nil, err
	}
	s.recordChange(ctx, list, m.ID, map[bool]string{false: event.Added, true: event.AddedAsLearner}[learner])
	return &pb.MemberAddResponse{
		Header: s.clusterHeader(), Members: listed(list),
		Member: &pb.Member{ID: m.ID, PeerURLs: m.PeerURLs, IsLearner: m.IsLearner},
	}, nil
}

// parsePeerURLs parses the URLs of an added or updated member. It drops brackets around an IPv4 address: older builds of
// etcd accept them, but newer ones panic when they apply such a change.
func parsePeerURLs(texts []string) (types.URLs, error) {
	plain := make([]string, len(texts))
	for i, text := range texts {
		plain[i] = address.UnbracketIPv4(text)
	}
	return types.NewURLs(plain)
}

// policy returns the rules for the membership change of a call.
func (s *clusterServer) policy(ctx context.Context) reconfig.Policy {
	forced := len(metadata.ValueFromIncomingContext(ctx, reconfig.ForceKey)) > 0
	return reconfig.Policy{Strict: s.cfg.StrictReconfig, Guard: s.cfg.GuardMemberAdd && !forced}
}

// change proposes a membership change and returns the members after it. Package reconfig checks it on the way.
func (s *clusterServer) change(ctx context.Context, cc *raftpb.ConfChange) ([]members.Member, error) {
	return s.changeBy(ctx, s.policy(ctx), cc)
}

func (s *clusterServer) changeBy(
	ctx context.Context, policy reconfig.Policy, cc *raftpb.ConfChange,
) ([]members.Member, error) {
	if err := s.check(ctx, policy.Attach(cc)); err != nil {
		return nil, err
	}
	res, err := s.m.ProposeConfChange(ctx, cc, calltrace.TripOf(ctx))
	if err == nil {
		err = res.Err
	}
	if err != nil {
		return nil, err
	}
	return s.table().List(), nil
}

// guardAdd refuses, under --guard-member-add, peer URLs at which a server is running. A member is normally started
// after it has been added.
func (s *clusterServer) guardAdd(ctx context.Context, urls []string) error {
	if !s.policy(ctx).Guard {
		return nil
	}
	cluster, ok := s.m.Answers(ctx, urls)
	switch {
	case !ok:
		return nil
	case cluster == s.m.ClusterID():
		return status.Errorf(codes.FailedPrecondition, "etcdserver: a member of this cluster is already running at %s",
			strings.Join(urls, ","))
	}
	return status.Errorf(codes.FailedPrecondition, "etcdserver: a member of another cluster, %x, is running at %s: "+
		"remove its data directory first", cluster, strings.Join(urls, ","))
}

// MemberRemove removes a member for ever.
//
// Rule: contract/client-api.md section 10.2.
func (s *clusterServer) MemberRemove(
	ctx context.Context, r *pb.MemberRemoveRequest,
) (*pb.MemberRemoveResponse, error) {
	if err := s.clusterAdmin(ctx); err != nil {
		return nil, err
	}
	before := s.table().List()
	list, err := s.change(ctx, members.Remove(r.ID))
	if err != nil {
		return nil, err
	}
	s.recordChange(ctx, before, r.ID, event.Removed)
	return &pb.MemberRemoveResponse{Header: s.clusterHeader(), Members: listed(list)}, nil
}

// MemberUpdate replaces the peer URLs of a member. The reference stores whatever it is sent; URLs that no
// member could ever be reached at are refused here.
func (s *clusterServer) MemberUpdate(
	ctx context.Context, r *pb.MemberUpdateRequest,
) (*pb.MemberUpdateResponse, error) {
	if err := s.clusterAdmin(ctx); err != nil {
		return nil, err
	}
	urls, err := parsePeerURLs(r.PeerURLs)
	if err != nil {
		if _, ok := s.table().Get(r.ID); !ok {
			return nil, rpctypes.ErrGRPCMemberNotFound
		}
		return nil, rpctypes.ErrGRPCMemberBadURLs
	}
	update, err := s.updateChange(ctx, r.ID, urls.StringSlice())
	if err != nil {
		return nil, err
	}
	before, _ := s.table().Get(r.ID)
	list, err := s.change(ctx, update)
	if err != nil {
		return nil, err
	}
	if after, _ := s.table().Get(r.ID); !slices.Equal(before.PeerURLs, after.PeerURLs) {
		s.recordChange(ctx, list, r.ID, event.Updated)
	}
	return &pb.MemberUpdateResponse{Header: s.clusterHeader(), Members: listed(list)}, nil
}
