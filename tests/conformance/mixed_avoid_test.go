//go:build integration || long

package conformance

import (
	"slices"
	"strings"

	bolt "go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"google.golang.org/protobuf/proto"
)

// crashesEtcd returns why req would crash etcd 3.7.3, or "" if it would not. These are all the inputs that the test
// withholds from etcd. Sluice still receives the RPCs among them, except the first two, and must not pass them on
// unchanged.
func (r *mixedRun) crashesEtcd(via *mixedMember, req proto.Message) (reason string) {
	if c, ok := req.(*pb.CompactionRequest); ok && r.rewritten[c.Revision] {
		return "compaction at a revision that deleted and then put a key: etcd drops the put and exits on reading it"
	}
	// While a member does not report its version, a downgrade is recorded but does not start.
	d, _ := req.(*pb.DowngradeRequest)
	if d.GetAction() == pb.DowngradeRequest_ENABLE && len(r.gen.idleMembers) == 0 {
		return "downgrade that starts: etcd's WAL scan panics on unknown enum values and races with writes"
	}
	if via != r.etcd {
		return ""
	}
	switch req := req.(type) {
	case *pb.TxnRequest:
		putsAfterOpenDelete(req, func(_ *pb.DeleteRangeRequest, put *pb.PutRequest) {
			if put.IgnoreValue || put.IgnoreLease {
				reason = "put that keeps the value or lease of a key its transaction deleted: index out of range"
			}
		})
	case *pb.AlarmRequest:
		if _, known := pb.AlarmRequest_AlarmAction_name[int32(req.Action)]; !known {
			return "unknown alarm action: the handler dereferences a nil response"
		}
	case *pb.AuthUserAddRequest:
		if len(req.Name) > bolt.MaxKeySize {
			return "user name longer than a bbolt key: the failed write is fatal"
		}
	case *pb.AuthRoleAddRequest:
		if len(req.Name) > bolt.MaxKeySize {
			return "role name longer than a bbolt key: the failed write is fatal"
		}
	case *pb.MemberUpdateRequest:
		_, err := types.NewURLs(req.PeerURLs)
		padded := slices.ContainsFunc(req.PeerURLs, func(url string) bool { return url != strings.TrimSpace(url) })
		if (err != nil || padded) && slices.Contains(r.gen.idleMembers, req.ID) {
			return "member update with invalid or space-padded URLs: the transport or its prober panics"
		}
	case *membershippb.ClusterMemberAttrSetRequest:
		if req.MemberAttributes == nil || !slices.Contains(r.gen.idleMembers, req.Member_ID) {
			return "member attributes that are missing or name an unknown member: apply panics"
		}
	}
	return reason
}
