//go:build integration || long

package conformance

import (
	"context"
	"errors"
	"flag"
	"os"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/optional"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/tests/testkit/need"
)

var (
	opsFlag    = flag.Int("ops", longtest.Pick(600, 4000), "operations of the differential test")
	seedFlag   = flag.Uint64("seed", 1, "seed of random tests, 0 for a new one")
	roundsFlag = flag.Int("rounds", longtest.Pick(2, 4), "rounds of the kill -9 test")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if order := os.Getenv(floodOrder); order != "" {
		os.Exit(runFlood(order))
	}
	selectProxyTests()
	optional.Tests("kube", "TestKubeAPIServer")
	testkit.Main(m)
}

// seed returns the seed of a random test and prints it, so that a failure can be replayed.
func seed(t *testing.T) uint64 {
	s := *seedFlag
	if s == 0 {
		s = uint64(time.Now().UnixNano())
	}
	t.Logf("seed %d", s)
	return s
}

// sluice describes a Sluice member with a fresh data directory.
func sluice(t *testing.T, extra ...string) *process.Daemon {
	t.Helper()
	return testkit.Member(t, testkit.Sluice(t), extra...)
}

// etcd describes a member of the reference with a fresh data directory.
func etcd(t *testing.T, extra ...string) *process.Daemon {
	t.Helper()
	return testkit.Member(t, need.Oracle(t).Etcd, extra...)
}

// describe describes a cluster of members that run these programs, with fresh data directories. Who of them has been
// started is killed when the test ends.
func describe(t *testing.T, programs []string, links bool, flags ...string) *process.Cluster {
	t.Helper()
	return testkit.Describe(t, testkit.Spec{Programs: programs, Links: links, Flags: flags})
}

// stopped ends d in order and fails the test if it does not.
func stopped(t *testing.T, d *process.Daemon) {
	t.Helper()
	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}
}

// enableAuth turns on authentication, with an administrator "root" whose password is "r" besides the users that
// there are.
func enableAuth(ctx context.Context, t *testing.T, c *clientv3.Client) {
	t.Helper()
	_, err := c.UserAdd(ctx, "root", "r")
	if err == nil {
		_, err = c.UserGrantRole(ctx, "root", "root")
	}
	if err == nil {
		_, err = c.AuthEnable(ctx)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// login returns a client of a user at d that closes with the test.
func login(t *testing.T, d *process.Daemon, name, password string) *clientv3.Client {
	t.Helper()
	ctx := within(t, 20*time.Second)
	for {
		c, err := clientv3.New(clientv3.Config{
			Endpoints: []string{d.Client}, DialTimeout: 10 * time.Second, Username: name, Password: password,
			Logger: zap.NewNop(),
		})
		if err == nil {
			t.Cleanup(func() { c.Close() })
			return c
		}
		// The stock client tries a Get again while the cluster has no leader, but not this.
		if !errors.Is(err, rpctypes.ErrLeaderChanged) || ctx.Err() != nil {
			t.Fatal(err)
		}
	}
}

var start, connect, within = testkit.Start, testkit.Connect, testkit.Within
