//go:build integration || long

package clients

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

// state is a condition of a cluster of three members.
type state struct {
	name     string
	flags    []string
	withEtcd bool // the last member runs etcd
	// enter runs after the clients' data has been written, and before the first client starts. It may be nil.
	enter func(*testing.T, *process.Cluster)
	// password is that of appUser.
	password string
	// fault happens while each client runs. It gets the members, of which the leader is the first. It may be nil.
	fault func(*testing.T, []*process.Daemon)
}

const (
	passwordState  = "password"
	regrantedState = "regranted"
)

var states = []state{
	{name: "fresh"},
	{name: "restored", enter: func(t *testing.T, c *process.Cluster) {
		restore(t, c)
		restore(t, c)
	}},
	{name: "reverted", enter: deleteAndRevert},
	{name: "memory-limit", flags: []string{"--memory-limit=128MiB"}},
	{name: passwordState, enter: enableAuth, password: password, fault: killLeader},
	{name: regrantedState, enter: enableAuth, password: password, fault: revokeAndGrant},
	{name: "beside-etcd", withEtcd: true, enter: makeLastMemberLeader},
}

// start returns a cluster in this state, with the large keys of the given clients.
func (s state) start(t *testing.T, clients ...client) *process.Cluster {
	t.Helper()
	programs := slices.Repeat([]string{testkit.Sluice(t)}, 3)
	if s.withEtcd {
		programs[2] = need.Oracle(t).Etcd
	}
	c := testkit.StartCluster(t, testkit.Spec{Programs: programs, Flags: append([]string{calmElections}, s.flags...)})
	admin := testkit.Connect(t, c)
	for _, client := range clients {
		putLarge(t, admin, client)
	}
	_ = admin.Close() // it returns the error of its cancelled context
	if s.enter != nil {
		s.enter(t, c)
	}
	return c
}

// Each client has keys that make one response of 3 MB. That is below the 4 MiB that gRPC's libraries accept by default.
const (
	largeKeys      = 300
	largeItemBytes = 10_000
	largeBytes     = largeKeys * largeItemBytes
)

func largePrefix(client string) string { return "/" + client + "/large/" }

func putLarge(t *testing.T, admin *clientv3.Client, c client) {
	t.Helper()
	var puts []clientv3.Op
	for i := range largeKeys {
		key, value := fmt.Sprint(i), strings.Repeat("v", largeItemBytes)
		if c.largeItem != nil {
			key, value = c.largeItem(i)
		}
		puts = append(puts, clientv3.OpPut(largePrefix(c.name)+key, value))
	}
	for batch := range slices.Chunk(puts, 100) {
		_, err := admin.Txn(wait.Context(t)).Then(batch...).Commit()
		testkit.Check(t, err)
	}
}

// restore takes a snapshot, removes every member's data, and founds the cluster again from the snapshot.
func restore(t *testing.T, c *process.Cluster) {
	t.Helper()
	admin := testkit.Connect(t, c)
	snapshot, err := admin.Snapshot(wait.Context(t))
	testkit.Check(t, err)
	file, err := os.Create(filepath.Join(t.TempDir(), "snapshot.db"))
	testkit.Check(t, err)
	_, err = file.ReadFrom(snapshot)
	testkit.Check(t, errors.Join(err, snapshot.Close(), file.Close()))
	_ = admin.Close() // it returns the error of its cancelled context

	for _, d := range c.Members {
		d.Kill()
		testkit.Check(t, os.RemoveAll(d.Dir))
		d.Extra = append(d.Extra, "--initial-cluster-state=auto", "--initial-restore="+file.Name())
	}
	testkit.Check(t, c.Start(t.Context()))
	for _, d := range c.Members { // a learner is not ready
		patiently.Until(t, func(ctx context.Context) error {
			_, err := request(ctx, http.MethodGet, d.Client+"/readyz", "", nil)
			return err
		})
	}
}

// deleteAndRevert deletes every key, and brings them back with sluice revert.
func deleteAndRevert(t *testing.T, c *process.Cluster) {
	t.Helper()
	deleted, err := testkit.Connect(t, c).Delete(wait.Context(t), "/", clientv3.WithPrefix())
	testkit.Check(t, err)
	revert := exec.CommandContext(wait.Context(t), testkit.Sluice(t), "revert", "--prefix=/", "--apply",
		fmt.Sprint("--to-revision=", deleted.Header.Revision-1), "--endpoint="+c.Members[0].Client)
	if out, err := revert.CombinedOutput(); err != nil {
		t.Fatalf("sluice revert: %v\n%s", err, tail(string(out), 2000))
	}
}

// enableAuth adds root and appUser, who may read and write every key under /.
func enableAuth(t *testing.T, c *process.Cluster) {
	t.Helper()
	admin, ctx := testkit.Connect(t, c), wait.Context(t)
	for _, name := range []string{"root", appUser} {
		_, errUser := admin.UserAdd(ctx, name, password)
		_, errRole := admin.RoleAdd(ctx, name)
		_, errGrant := admin.UserGrantRole(ctx, name, name)
		testkit.Check(t, errors.Join(errUser, errRole, errGrant))
	}
	_, err := admin.RoleGrantPermission(ctx, appUser, "/", "0", clientv3.PermissionType(clientv3.PermReadWrite))
	testkit.Check(t, err)
	_, err = admin.AuthEnable(ctx)
	testkit.Check(t, err)
	testkit.Check(t, c.Await(ctx)) // every member has then applied it
}

func killLeader(t *testing.T, members []*process.Daemon) {
	members[0].Kill()
	ctx := context.WithoutCancel(t.Context())
	t.Cleanup(func() { testkit.Check(t, members[0].Start(ctx)) }) // for the next client
}

// revokeAndGrant replaces the permission of appUser as some tools do, with a gap. The user may write meanwhile, because
// a client that cannot renew its lease gives up its lock, on etcd too.
func revokeAndGrant(t *testing.T, members []*process.Daemon) {
	const gap = time.Second // every member has cancelled the watchers by then
	ctx := wait.Context(t)
	root, err := clientv3.New(clientv3.Config{
		Endpoints: addresses(members...), Username: "root", Password: password, Context: ctx, Logger: zap.NewNop(),
	})
	testkit.Check(t, err)
	defer func() { _ = root.Close() }() // it returns the error of its cancelled context
	_, err = root.RoleGrantPermission(ctx, appUser, "/", "1", clientv3.PermissionType(clientv3.PermWrite))
	testkit.Check(t, err)
	_, err = root.RoleRevokePermission(ctx, appUser, "/", "0")
	testkit.Check(t, err)
	time.Sleep(gap)
	_, err = root.RoleGrantPermission(ctx, appUser, "/", "0", clientv3.PermissionType(clientv3.PermReadWrite))
	testkit.Check(t, err)
}

// makeLastMemberLeader makes the clients of the other members depend on the last one for writes, reads and leases.
func makeLastMemberLeader(t *testing.T, c *process.Cluster) {
	t.Helper()
	last := c.Members[len(c.Members)-1]
	id, err := c.ID(wait.Context(t), last)
	testkit.Check(t, err)
	_, err = testkit.Connect(t, awaitLeader(t, c)).MoveLeader(wait.Context(t), id)
	testkit.Check(t, err)
	testkit.Check(t, c.Await(t.Context()))
}
