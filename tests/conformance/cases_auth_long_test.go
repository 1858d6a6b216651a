//go:build long

package conformance

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"

	"sluice/bench/process"
)

// A signed token of etcd is one of Sluice, and the other way round: members of both serve its owner. Any change of users
// and roles makes it too old for keys.
func TestSignedTokens(t *testing.T) {
	t.Parallel()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(t.TempDir(), "key.pem")
	block := pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}
	if err := os.WriteFile(name, pem.EncodeToMemory(&block), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx := within(t, time.Minute)
	flag := "--auth-token=jwt,sign-method=PS256,priv-key=" + name
	var tokens []string
	var servers []*server
	for _, d := range []*process.Daemon{etcd(t, cheap, flag), sluice(t, cheap, flag)} {
		start(t, d)
		c := connect(t, d)
		enableAuth(ctx, t, c)
		login, err := c.Authenticate(ctx, "root", "r")
		if err != nil {
			t.Fatal(err)
		}
		tokens, servers = append(tokens, login.Token), append(servers, attach(t, d))
	}
	for i, s := range servers {
		with := as(ctx, "token", tokens[1-i])
		if _, err := s.kv.Put(with, &pb.PutRequest{Key: []byte("k")}); err != nil {
			t.Errorf("server %d, put with the other's token: %v", i, err)
		}
		if _, err := pb.NewAuthClient(s.c.ActiveConnection()).RoleAdd(with, &pb.AuthRoleAddRequest{Name: "new"}); err != nil {
			t.Errorf("server %d, add a role: %v", i, err)
		}
		_, get := s.kv.Range(with, &pb.RangeRequest{Key: []byte("k")})
		refused(t, "range with an old token", get, codes.InvalidArgument, "etcdserver: revision of auth store is old")
	}
}

// A member knows who may do what as soon as it answers, after a restart and after a snapshot, and its leases end.
func TestBC50(t *testing.T) {
	t.Parallel()
	g := form(t, 3, true, append(snapshotFlags(), cheap)...)
	frozen := g.follower()
	through(g.other(frozen), g.client(g.other(frozen))).enableAuth(t) // alice may read a/
	g.root = "r"
	root := g.client(frozen)
	lease, err := root.Grant(g.ctx, 1)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := root.Put(g.ctx, "leased", "v", clientv3.WithLease(lease.ID)); err != nil {
		t.Fatal(err)
	}
	check := func(d *process.Daemon, may, mayNot string) {
		t.Helper()
		alice := login(t, d, "alice", "a")
		if _, err := alice.Get(g.ctx, may); err != nil {
			t.Errorf("%s: get of %s: %v", d.Name, may, err)
		}
		_, err := alice.Get(g.ctx, mayNot)
		denied(t, d.Name+": get of "+mayNot, err)
		_, err = alice.Put(g.ctx, may, "v")
		denied(t, d.Name+": put of "+may, err)
	}
	for _, d := range g.Members {
		d.Kill()
		g.start(d)
		check(d, "a/1", "b/1")
	}
	g.until("the lease ends", func() error {
		r, err := g.client(frozen).Get(g.ctx, "leased")
		if err == nil && r.Count > 0 {
			err = fmt.Errorf("%v is there", r.Kvs)
		}
		return err
	})
	g.freeze(frozen, func(c *clientv3.Client) {
		for i := range awayPuts / 2 {
			from, to := "a/", "b/"
			if i%2 == 1 {
				from, to = to, from
			}
			_, err := c.RoleRevokePermission(g.ctx, "reader", from, from[:1]+"0")
			if err == nil {
				_, err = c.RoleGrantPermission(g.ctx, "reader", to, to[:1]+"0", clientv3.PermissionType(clientv3.PermRead))
			}
			if err != nil {
				t.Fatalf("change %d: %v", i, err)
			}
		}
	})
	g.snapshotted(frozen)
	var revisions []uint64
	for _, d := range g.Members {
		check(d, "b/1", "a/1")
		r, err := g.client(d).AuthStatus(g.ctx)
		if err != nil {
			t.Fatal(err)
		}
		revisions = append(revisions, r.AuthRevision)
	}
	if revisions[0] != revisions[1] || revisions[1] != revisions[2] || revisions[0] < awayPuts {
		t.Errorf("auth revisions %v", revisions)
	}
}
