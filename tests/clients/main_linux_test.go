//go:build integration || long

package clients

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

const (
	// calmElections prevents a needless election on a busy machine, which would fail calls.
	calmElections = "--election-timeout=2000"

	appUser  = "app" // the workers have this name too
	password = "secret"
)

var patiently = testkit.Wait{Limit: wait.Limit, Pause: 200 * time.Millisecond}

func TestMain(m *testing.M) {
	testkit.Main(m)
	_ = os.RemoveAll(javaClasses) // the tests have already ended
}

// access is how a client reaches a cluster.
type access struct {
	endpoints []string // host:port
	proxy     string   // the name of the path; empty if the endpoints are those of the members
	password  string   // of appUser; empty without authentication
	faults    bool     // members will be stopped, so calls may fail
}

// must ends the test unless call succeeds. It repeats the call only if faults are expected.
func (a access) must(t *testing.T, call func(context.Context) error) {
	t.Helper()
	if a.faults {
		patiently.Until(t, call)
	} else {
		testkit.Check(t, call(wait.Context(t)))
	}
}

// addresses returns the host:port at which each daemon serves clients.
func addresses(daemons ...*process.Daemon) (list []string) {
	for _, d := range daemons {
		list = append(list, strings.TrimPrefix(d.Client, "http://"))
	}
	return list
}

// connect returns etcd's Go client, which is closed when the test ends.
func connect(t *testing.T, a access) *clientv3.Client {
	t.Helper()
	config := clientv3.Config{Endpoints: a.endpoints, DialTimeout: wait.Limit, Logger: zap.NewNop()}
	if a.password != "" {
		config.Username, config.Password = appUser, a.password
	}
	client, err := clientv3.New(config)
	testkit.Check(t, err)
	t.Cleanup(func() { _ = client.Close() }) // it returns the error of its cancelled context
	return client
}

// awaitLeader reads the members' metrics, which unlike their status need no login.
func awaitLeader(t *testing.T, c *process.Cluster) (leader *process.Daemon) {
	t.Helper()
	patiently.Until(t, func(ctx context.Context) error {
		for _, leader = range c.Members {
			if samples, err := leader.Scrape(ctx); err == nil && samples["etcd_server_is_leader"] == 1 {
				return nil
			}
		}
		return process.ErrNoLeader
	})
	return leader
}

// wantLeased ends the test unless exactly one key has the prefix, and that key has a lease. It returns the key.
func wantLeased(t *testing.T, admin *clientv3.Client, prefix string) string {
	t.Helper()
	var got *clientv3.GetResponse
	patiently.Until(t, func(ctx context.Context) (err error) {
		got, err = admin.Get(ctx, prefix, clientv3.WithPrefix())
		return err
	})
	if len(got.Kvs) != 1 || got.Kvs[0].Lease == 0 {
		t.Fatalf("%s has %v, want one key with a lease", prefix, got.Kvs)
	}
	return string(got.Kvs[0].Key)
}

// logMembers prints the end of each daemon's log.
func logMembers(t *testing.T, daemons ...*process.Daemon) {
	t.Helper()
	for _, d := range daemons {
		t.Logf("%s at %s:\n%s", d.Name, d.Client, tail(d.Log(), 4000))
	}
}
