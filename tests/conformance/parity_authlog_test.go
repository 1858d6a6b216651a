//go:build integration || long

package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

const loggedPassword = "never-logged"

var authMessages = []string{
	"added a user", "deleted a user", "changed a password of a user", "granted a role to a user",
	"ignored grant role request to a user", "revoked a role from a user", "created a role", "deleted a role",
	"granted/updated a permission to a user", "revoked a permission on range", "enabled authentication",
	"authentication is already enabled; ignored auth enable request", "disabled authentication",
	"cannot delete 'root' user", "cannot delete 'root' role", "'root' user cannot revoke 'root' role",
	"invalid password", "invalid authentication was requested", "invalid auth token", "failed to parse a JWT token",
	"request auth revision is less than current node auth revision", "sending database snapshot to client",
	"sending database sha256 checksum to client", "successfully sent database snapshot to client",
}

// authEvents returns the log's lines with one of authMessages, without what differs between two runs.
func authEvents(log string) (events []string) {
	for line := range strings.Lines(log) {
		var fields map[string]json.RawMessage
		if json.Unmarshal([]byte(line), &fields) != nil ||
			!slices.Contains(authMessages, strings.Trim(string(fields["msg"]), `"`)) {
			continue
		}
		for _, name := range []string{"ts", "caller", "logger", "stacktrace"} {
			delete(fields, name)
		}
		for _, name := range []string{"took", "size", "total-bytes", "storage-version"} {
			if fields[name] != nil {
				fields[name] = json.RawMessage("0")
			}
		}
		events = append(events, fmt.Sprintf("%s", fields))
	}
	return events
}

// causeAuthEvents returns a token that was valid.
func causeAuthEvents(ctx context.Context, t *testing.T, d *process.Daemon) string {
	anybody := testkit.Connect(t, d)
	must := func(_ any, err error) {
		t.Helper()
		noError(t, err)
	}
	refused := func(_ any, err error) {
		t.Helper()
		if err == nil {
			t.Fatal("the request was not refused")
		}
	}
	withToken := func(token string) *clientv3.Client {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{d.Client}, Token: token, Logger: zap.NewNop()})
		noError(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	for _, name := range []string{"root", "bob"} {
		must(anybody.UserAdd(ctx, name, loggedPassword))
		must(anybody.RoleAdd(ctx, name))
		must(anybody.UserGrantRole(ctx, name, name))
	}
	must(anybody.UserAddWithOptions(ctx, "cert", "", &clientv3.UserAddOptions{NoPassword: true}))
	must(anybody.AuthEnable(ctx))
	for _, name := range []string{"bob", "cert", "unknown"} {
		refused(anybody.Authenticate(ctx, name, loggedPassword+"!"))
	}
	login, err := anybody.Authenticate(ctx, "root", loggedPassword)
	noError(t, err)
	root := withToken(login.Token)
	must(root.AuthEnable(ctx))
	must(root.UserGrantRole(ctx, "bob", "root"))
	must(root.UserGrantRole(ctx, "bob", "root"))
	must(root.UserRevokeRole(ctx, "bob", "root"))
	must(root.UserChangePassword(ctx, "bob", loggedPassword+"2"))
	must(root.RoleGrantPermission(ctx, "bob", "a", "b", clientv3.PermissionType(clientv3.PermReadWrite)))
	must(root.RoleRevokePermission(ctx, "bob", "a", "b"))
	refused(root.UserDelete(ctx, "root"))
	refused(root.RoleDelete(ctx, "root"))
	refused(root.UserRevokeRole(ctx, "root", "root"))
	must(root.UserDelete(ctx, "bob"))
	must(root.RoleDelete(ctx, "bob"))
	outdated := pb.NewKVClient(root.ActiveConnection())
	refused(outdated.Put(ctx, &pb.PutRequest{Key: []byte("written")}))
	refused(outdated.Range(ctx, &pb.RangeRequest{Key: []byte("read")}))
	refused(pb.NewKVClient(withToken("invalid").ActiveConnection()).Put(ctx, &pb.PutRequest{Key: []byte("k")}))
	snapshot, err := root.SnapshotWithVersion(ctx)
	noError(t, err)
	must(io.Copy(io.Discard, snapshot.Snapshot))
	noError(t, snapshot.Snapshot.Close())
	must(root.AuthDisable(ctx))
	return login.Token
}

func TestAuthEventsAreLoggedAsInEtcd(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "key")
	noError(t, os.WriteFile(key, []byte("a key for signing tokens"), 0o600))
	start := func(program string) (d *process.Daemon, token string) {
		d = testkit.Member(t, program, "--bcrypt-cost=4", "--auth-token=jwt,sign-method=HS256,priv-key="+key)
		testkit.Start(t, d)
		return d, causeAuthEvents(testkit.Within(t, time.Minute), t, d)
	}
	etcd, _ := start(need.Oracle(t).Etcd)
	sluice, token := start(testkit.Sluice(t))
	expectNoDifferences(t, func() (found []string) {
		want, got := authEvents(etcd.Log()), authEvents(sluice.Log())
		for _, message := range authMessages {
			if len(logLines(etcd.Log(), message)) == 0 {
				found = append(found, "etcd has not logged: "+message)
			}
		}
		for _, event := range slices.Concat(want, got) {
			if inEtcd := slices.Contains(want, event); inEtcd != slices.Contains(got, event) {
				found = append(found, fmt.Sprintf("only in one log (etcd's: %t): %s", inEtcd, event))
			}
		}
		return found
	})
	if log := testkit.WholeLog(t, sluice); strings.Contains(log, token) || strings.Contains(log, loggedPassword) {
		t.Errorf("the log contains a token or password:\n%s", log)
	}
}
