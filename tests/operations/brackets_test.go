//go:build long

package operations

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func bracketed(text string) string { return strings.ReplaceAll(text, "//127.0.0.1:", "//[127.0.0.1]:") }

// bracketStoredURLs leaves the membership of a stopped member as an etcd that was built with an older Go stores it.
func bracketStoredURLs(t *testing.T, d *process.Daemon) {
	db, err := bbolt.Open(filepath.Join(d.Dir, "member", "snap", "db"), 0o600, nil)
	check(t, err)
	defer func() { check(t, db.Close()) }()
	check(t, db.Update(func(tx *bbolt.Tx) error {
		members, changed := tx.Bucket([]byte("members")), map[string]string{}
		err := members.ForEach(func(id, member []byte) error {
			changed[string(id)] = bracketed(string(member))
			return nil
		})
		for id, member := range changed {
			check(t, members.Put([]byte(id), []byte(member)))
		}
		return err
	}))
}

func wantPeerURL(t *testing.T, d *process.Daemon, url string) {
	t.Helper()
	var list *pb.MemberListResponse
	cluster := pb.NewClusterClient(connect(t, "", d).ActiveConnection())
	eventually(t, func(ctx context.Context) (err error) {
		list, err = cluster.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		return err
	})
	if !slices.ContainsFunc(list.Members, func(m *pb.Member) bool { return m.PeerURLs[0] == url }) {
		t.Fatalf("%s lists %v, want %s", d.Name, list.Members, url)
	}
}

func TestStoredPeerURLsMayHaveBracketedIPv4Addresses(t *testing.T) {
	t.Parallel()
	sluice := testkit.Sluice(t)
	c := doctorCluster(t, need.Older(t, "3.6").Etcd, 2)
	writeForDoctor(t, c)
	awaitClusterVersion(t, "3.6", c.Members...)
	stopMembers(t, c.Members...)
	for _, d := range c.Members {
		bracketStoredURLs(t, d)
		d.Program, d.Advertised = sluice, bracketed(d.Peer)
	}
	check(t, c.Start(t.Context()))
	check(t, errOf(c.Add(bounded(t), sluice, false)))
	wantVoters(t, c)
	wantPeerURL(t, c.Members[2], bracketed(c.Members[0].Peer))
}

// The current Go client rejects the brackets itself, so the requests bypass its checks.
func TestMembershipChangesDropBracketsThatEtcdCannotApply(t *testing.T) {
	t.Parallel()
	c := startCluster(t, testkit.Sluice(t), need.Oracle(t).Etcd)
	cluster := pb.NewClusterClient(connect(t, "", c.Members[0]).ActiveConnection())
	unused := newCluster(t, "", "").Members
	added, err := cluster.MemberAdd(bounded(t),
		&pb.MemberAddRequest{PeerURLs: []string{bracketed(unused[0].Peer)}, IsLearner: true})
	check(t, err)
	wantPeerURL(t, c.Members[1], unused[0].Peer)
	check(t, errOf(cluster.MemberUpdate(bounded(t),
		&pb.MemberUpdateRequest{ID: added.Member.ID, PeerURLs: []string{bracketed(unused[1].Peer)}})))
	wantPeerURL(t, c.Members[1], unused[1].Peer)
}
