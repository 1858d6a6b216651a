//go:build integration || long

package operations

import (
	"context"
	"fmt"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

const (
	password       = "secret" // of every user
	attemptTimeout = 3 * time.Second
	waitTimeout    = wait.Limit
)

func TestMain(m *testing.M) { testkit.Main(m) }

var check = testkit.Check

// errOf discards a response.
func errOf[Response any](_ Response, err error) error { return err }

// bounded returns a context that turns a hang into a failure.
func bounded(t *testing.T) context.Context {
	return testkit.Within(t, waitTimeout)
}

var (
	patiently  = testkit.Wait{Limit: waitTimeout, Attempt: attemptTimeout, Pause: 20 * time.Millisecond}
	eventually = patiently.Until
)

// newCluster describes a cluster with one member per program and kills it when the test ends.
func newCluster(t *testing.T, programs ...string) *process.Cluster {
	t.Helper()
	flags := []string{"--bcrypt-cost=4", "--strict-reconfig-check=false"}
	c := testkit.Describe(t, testkit.Spec{Programs: programs, Dir: testkit.ShortDir(t), Flags: flags})
	t.Cleanup(func() { wantOnlyKnownFiles(t, c.Members) })
	return c
}

func startCluster(t *testing.T, programs ...string) *process.Cluster {
	t.Helper()
	c := newCluster(t, programs...)
	check(t, c.Start(t.Context()))
	return c
}

// startAs starts a stopped member with another program.
func startAs(t *testing.T, d *process.Daemon, program string) {
	t.Helper()
	d.Program = program
	check(t, d.Start(t.Context()))
}

// connect returns a client that reconnects quickly. An empty user does not authenticate.
func connect(t *testing.T, user string, members ...*process.Daemon) (c *clientv3.Client) {
	t.Helper()
	cfg := clientv3.Config{
		DialTimeout: attemptTimeout, Logger: zap.NewNop(), TLS: members[0].TLS,
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1, MaxDelay: time.Second},
			MinConnectTimeout: attemptTimeout,
		})},
	}
	if user != "" {
		cfg.Username, cfg.Password = user, password
	}
	for _, d := range members {
		cfg.Endpoints = append(cfg.Endpoints, d.Client)
	}
	eventually(t, func(context.Context) (err error) {
		c, err = clientv3.New(cfg)
		return err
	})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// enableAuth creates root and the user app, who may read and write the ranges [b, d) and [k, m).
func enableAuth(t *testing.T, d *process.Daemon) {
	t.Helper()
	c, ctx := connect(t, "", d), bounded(t)
	for _, name := range []string{"root", "app"} {
		check(t, errOf(c.UserAdd(ctx, name, password)))
		check(t, errOf(c.RoleAdd(ctx, name)))
		check(t, errOf(c.UserGrantRole(ctx, name, name)))
	}
	readWrite := clientv3.PermissionType(clientv3.PermReadWrite)
	check(t, errOf(c.RoleGrantPermission(ctx, "app", "b", "d", readWrite)))
	check(t, errOf(c.RoleGrantPermission(ctx, "app", "k", "m", readWrite)))
	check(t, errOf(c.AuthEnable(ctx)))
}

// makeLeader transfers leadership to d.
func makeLeader(t *testing.T, user string, c *process.Cluster, d *process.Daemon) {
	t.Helper()
	status, err := connect(t, user, d).Status(bounded(t), d.Client)
	check(t, err)
	var clients []*clientv3.Client
	for _, member := range c.Members {
		clients = append(clients, connect(t, user, member))
	}
	eventually(t, func(ctx context.Context) (err error) {
		for _, client := range clients { // only the leader accepts the request
			if _, err = client.MoveLeader(ctx, status.Header.MemberId); err == nil {
				break
			}
		}
		return err
	})
}

// keyState describes the revision and hash of a member that has caught up.
func keyState(t *testing.T, d *process.Daemon) (state string) {
	t.Helper()
	c := connect(t, "", d)
	eventually(t, func(ctx context.Context) error {
		if _, err := c.Get(ctx, "k"); err != nil {
			return err
		}
		h, err := c.HashKV(ctx, d.Client, 0)
		if err == nil {
			state = fmt.Sprintf("revision %d, hash %d", h.Header.Revision, h.Hash)
		}
		return err
	})
	return state
}
