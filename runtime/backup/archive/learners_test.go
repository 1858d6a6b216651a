package archive

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/apply/members"
)

// The rig's member allows no learner. A replay does not know that, and accepts the one that the member has refused.
func TestArchiveIsRestorableAfterALearnerWasRefusedAndItsAddressReused(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		r.write(1)
		urls := []string{"http://127.0.0.1:2380"}
		r.commit(raftpb.EntryConfChange, members.Add(members.Member{ID: 2, PeerURLs: urls, IsLearner: true}))
		r.commit(raftpb.EntryConfChange, members.Add(members.Member{ID: 3, PeerURLs: urls}))
		r.commit(raftpb.EntryNormal, &pb.InternalRaftRequest{
			Header: &pb.RequestHeader{ID: 1 << 40},
			ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
				Member_ID: 3, MemberAttributes: &membershippb.Attributes{Name: "m3"},
			},
		})
		if list := r.apply.Tables().Members.List(); len(list) != 1 || list[0].Name != "m3" {
			t.Fatalf("the cluster has the members %+v", list)
		}
		r.write(1)
		r.sound(1)
	})
}
