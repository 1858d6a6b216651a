package rpc

import (
	"context"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"sluice/runtime/address"
	"sluice/server/internal/calltrace"
	"sluice/server/rpc/internal/reconfig"
	"sluice/stages/apply/members"
)

// settledAfter is how long a connection must have been up to count for the health of the cluster.
const settledAfter = 5 * time.Second

// clusterServer has the Cluster RPCs.
type clusterServer struct {
	pb.UnimplementedClusterServer
	*Server
}

// peerStatus is the optional part of a Member that knows what its peers announce.
type peerStatus interface {
	CheckAdd(ctx context.Context, added members.Member) error
	PeerFenced(id uint64) bool
}

func (s *clusterServer) peerFenced(id uint64) bool {
	peers, ok := s.m.(peerStatus)
	return ok && peers.PeerFenced(id)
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
	urls, err := reconfig.ParsePeerURLs(r.PeerURLs)
	if err != nil {
		return nil, rpctypes.ErrGRPCMemberBadURLs
	}
	if err := s.admin(ctx); err != nil {
		return nil, err
	}
	learner := r.IsLearner || s.cfg.LearnerFirst
	if err := s.mayAdd(learner); err != nil {
		return nil, err
	}
	peers := urls.StringSlice()
	if s.respellsPeerURL(peers, 0) {
		return nil, rpctypes.ErrGRPCPeerURLExist
	}
	m := members.Member{ID: members.AddedID(peers, s.cfg.Now().Unix()), PeerURLs: peers, IsLearner: learner}
	if err := s.guardAdd(ctx, peers, learner); err != nil {
		return nil, err
	}
	if peers, ok := s.m.(peerStatus); ok {
		if err := peers.CheckAdd(ctx, m); err != nil {
			return nil, err
		}
	}
	list, err := s.change(ctx, members.Add(m))
	if err != nil {
		return nil, err
	}
	return &pb.MemberAddResponse{
		Header: s.clusterHeader(), Members: listed(list),
		Member: &pb.Member{ID: m.ID, PeerURLs: m.PeerURLs, IsLearner: m.IsLearner},
	}, nil
}

// respellsPeerURL reports whether one of urls is another spelling of a peer URL of a member other than except. This
// check must precede the proposal: applying the change compares only text, so that etcd members reach the same result.
func (s *clusterServer) respellsPeerURL(urls []string, except uint64) bool {
	for _, m := range s.table().List() {
		for _, used := range m.PeerURLs {
			respells := func(u string) bool { return u != used && address.SameURL(u, used) }
			if m.ID != except && slices.ContainsFunc(urls, respells) {
				return true
			}
		}
	}
	return false
}

// change proposes a membership change and returns the members after it.
func (s *clusterServer) change(ctx context.Context, cc *raftpb.ConfChange) ([]members.Member, error) {
	res, err := s.m.ProposeConfChange(ctx, cc, calltrace.TripOf(ctx))
	if err == nil {
		err = res.Err
	}
	if err != nil {
		return nil, err
	}
	return s.table().List(), nil
}

// mayAdd is the strict check of an addition.
func (s *clusterServer) mayAdd(learner bool) error {
	if !s.cfg.StrictReconfig {
		return nil
	}
	voters := s.table().Voters()
	if !learner && started(voters) < quorum(len(voters)+1) && !(len(voters) == 1 && voters[0].Started()) {
		return errNotEnoughStarted
	}
	return s.connections(voters).CheckAdd(learner)
}

// forceKey is the metadata with which a client adds a member that --guard-member-add would refuse.
const forceKey = "sluice-force"

// guardAdd refuses the two mistakes that cost clusters: a voter that cannot run yet and takes the majority with
// it, and the URL of a member that exists. Nobody answering at the URL is the normal case: the member is started
// after it was added. It is beyond etcd, and off unless asked for.
func (s *clusterServer) guardAdd(ctx context.Context, urls []string, learner bool) error {
	md, _ := metadata.FromIncomingContext(ctx)
	if !s.cfg.GuardMemberAdd || len(md[forceKey]) > 0 {
		return nil
	}
	voters := s.table().Voters()
	if !learner && s.connected(voters) < quorum(len(voters)+1) {
		return status.Error(codes.FailedPrecondition, "etcdserver: adding this voter would lose quorum until it starts: "+
			"add it as a learner and promote it, or send the gRPC metadata key "+forceKey)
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

// connections describes the voters for the strict check.
func (s *clusterServer) connections(voters []members.Member) reconfig.Cluster {
	c := reconfig.Cluster{Log: s.logger}
	for _, m := range voters {
		since := s.m.ActiveSince(m.ID)
		settled := !since.IsZero() && s.cfg.Now().Sub(since) >= settledAfter
		c.Voters = append(c.Voters, reconfig.Voter{ID: m.ID, Settled: settled, Fenced: s.peerFenced(m.ID)})
	}
	return c
}

func (s *clusterServer) connected(voters []members.Member) (n int) {
	for _, m := range voters {
		if m.ID == s.m.MemberID() || !s.m.ActiveSince(m.ID).IsZero() {
			n++
		}
	}
	return n
}

func started(ms []members.Member) (n int) {
	for _, m := range ms {
		if m.Started() {
			n++
		}
	}
	return n
}

func quorum(voters int) int { return voters/2 + 1 }

// MemberRemove removes a member for ever.
//
// Rule: contract/client-api.md section 10.2.
func (s *clusterServer) MemberRemove(
	ctx context.Context, r *pb.MemberRemoveRequest,
) (*pb.MemberRemoveResponse, error) {
	if err := s.admin(ctx); err != nil {
		return nil, err
	}
	if err := s.mayRemove(r.ID); err != nil {
		return nil, err
	}
	list, err := s.change(ctx, members.Remove(r.ID))
	if err != nil {
		return nil, err
	}
	return &pb.MemberRemoveResponse{Header: s.clusterHeader(), Members: listed(list)}, nil
}

// mayRemove is the strict check of a removal. The last voter is never removed, strict or not: nobody would be
// left to apply the change.
func (s *clusterServer) mayRemove(id uint64) error {
	t := s.table()
	if m, ok := t.Get(id); ok && m.IsLearner {
		return nil
	}
	voters := t.Voters()
	left := slices.DeleteFunc(slices.Clone(voters), func(m members.Member) bool { return m.ID == id })
	if len(left) == 0 {
		return errNotEnoughStarted
	}
	if !s.cfg.StrictReconfig {
		return nil
	}
	if started(left) < quorum(len(left)) {
		return errNotEnoughStarted
	}
	if id != s.m.MemberID() && s.m.ActiveSince(id).IsZero() {
		return nil // it takes no part already
	}
	return s.connections(voters).CheckRemove(id)
}

// MemberUpdate replaces the peer URLs of a member. The reference stores whatever it is sent; URLs that no
// member could ever be reached at are refused here.
func (s *clusterServer) MemberUpdate(
	ctx context.Context, r *pb.MemberUpdateRequest,
) (*pb.MemberUpdateResponse, error) {
	if err := s.admin(ctx); err != nil {
		return nil, err
	}
	urls, err := reconfig.ParsePeerURLs(r.PeerURLs)
	if err != nil {
		if _, ok := s.table().Get(r.ID); !ok {
			return nil, rpctypes.ErrGRPCMemberNotFound
		}
		return nil, rpctypes.ErrGRPCMemberBadURLs
	}
	if _, ok := s.table().Get(r.ID); ok && s.respellsPeerURL(urls.StringSlice(), r.ID) {
		return nil, rpctypes.ErrGRPCPeerURLExist
	}
	list, err := s.change(ctx, members.Update(r.ID, urls.StringSlice()))
	if err != nil {
		return nil, err
	}
	return &pb.MemberUpdateResponse{Header: s.clusterHeader(), Members: listed(list)}, nil
}
