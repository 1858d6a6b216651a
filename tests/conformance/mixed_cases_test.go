//go:build integration || long

package conformance

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestLeaseCallsWithOutdatedTokens(t *testing.T) {
	t.Parallel()
	c := startMixed(t)
	ctx, client := within(t, time.Minute), connect(t, c.etcd.Daemon)
	const withKey, withoutKey = 1, 2
	for _, id := range []int64{withKey, withoutKey} {
		_, err := pb.NewLeaseClient(c.etcd.conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: 600})
		c.must(err)
	}
	_, err := client.Put(ctx, "k", "v", clientv3.WithLease(withKey))
	c.must(err)
	_, err = client.UserAdd(ctx, "u", "pass")
	c.must(err)
	enableAuth(ctx, t, client)
	c.catchUp()
	for _, call := range []struct {
		method  string
		req     proto.Message
		forUser codes.Code
	}{
		{"LeaseKeepAlive", &pb.LeaseKeepAliveRequest{ID: withKey}, codes.InvalidArgument},
		{"LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: withKey, Keys: true}, codes.InvalidArgument},
		{"LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: withoutKey, Keys: true}, codes.OK},
		{"LeaseLeases", &pb.LeaseLeasesRequest{}, codes.InvalidArgument},
	} {
		for user, want := range map[string]codes.Code{"root": codes.OK, "u": call.forUser} {
			for _, m := range c.members() {
				o := m.call(c.asUser(user, 1), "/etcdserverpb.Lease/"+call.method, encoded(t, call.req))
				if o.code != want {
					t.Errorf("%s: %s {%v} as %s: %v, want %v", m.kind, call.method, call.req, user, o, want)
				}
			}
		}
	}
	_, err = pb.NewLeaseClient(c.etcd.conn).LeaseRevoke(c.asUser("root", 1), &pb.LeaseRevokeRequest{ID: withKey})
	c.must(err)
	c.requireSameDatabases()
}

func TestPlaintextPasswordsInTheLogAreHashed(t *testing.T) {
	t.Parallel()
	c := startMixed(t)
	enableAuth(within(t, time.Minute), t, connect(t, c.etcd.Daemon))
	apply := func(entry *pb.InternalRaftRequest, password string) {
		before := c.authStatus().AuthRevision
		entry.Header = &pb.RequestHeader{ID: 1, Username: "root", AuthRevision: before}
		c.forward(entry)
		c.retry(func(context.Context) error {
			if c.authStatus().AuthRevision == before {
				return errors.New("the entry was not applied")
			}
			return nil
		})
		for _, m := range c.members() {
			login(t, m.Daemon, "u", password)
			if record := c.database(m)[bucketKey{"authUsers", "u"}]; !strings.Contains(record, "$2a$04$") {
				t.Errorf("%s stores %q, want a bcrypt hash of cost 4", m.kind, record)
			}
		}
	}
	apply(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "u", Password: "one"}}, "one")
	change := &pb.AuthUserChangePasswordRequest{Name: "u", Password: "two"}
	apply(&pb.InternalRaftRequest{AuthUserChangePassword: change}, "two")
}

func TestPutAfterOpenDeleteRequiresAllMembersToRunSluice(t *testing.T) {
	t.Parallel()
	own, etcd := testkit.Sluice(t), need.Oracle(t).Etcd
	c := describe(t, []string{own, own, own}, false, "--unsafe-no-fsync")
	g := &group{Cluster: c, t: t, ctx: within(t, 2*time.Minute)}
	if err := c.Start(g.ctx); err != nil {
		t.Fatal(err)
	}
	client, swapped := g.client(g.leader()), g.follower()
	del, put := clientv3.OpDelete("k", clientv3.WithFromKey()), clientv3.OpPut("k", "v")
	expect := func(want error, ops ...clientv3.Op) error {
		if _, err := client.Txn(g.ctx).Then(ops...).Commit(); !errors.Is(err, want) {
			return fmt.Errorf("got %v, want %v", err, want)
		}
		return nil
	}
	g.until("Sluice members accept it", func() error { return expect(nil, del, put) })
	stopped(t, swapped)
	g.until("a stopped member is unknown", func() error { return expect(rpctypes.ErrDuplicateKey, del, put) })
	swapped.Program = etcd
	g.start(swapped)
	err := errors.Join(
		expect(rpctypes.ErrDuplicateKey, del, put),
		expect(rpctypes.ErrDuplicateKey, del, clientv3.OpPut("k", "", clientv3.WithIgnoreValue())),
		expect(nil, put, del),
	)
	if err != nil {
		t.Errorf("with an etcd member: %v", err)
	}
	sameHashes(g.ctx, t, c)
	stopped(t, swapped)
	swapped.Program = own
	g.start(swapped)
	g.until("it is accepted again", func() error { return expect(nil, del, put) })
}
