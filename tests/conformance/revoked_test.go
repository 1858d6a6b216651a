//go:build integration || long

package conformance

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
)

func TestJWTEndsWithItsPassword(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "key")
	succeeds(t)(nil, os.WriteFile(key, []byte("signing key"), 0o600))
	for name, change := range map[string]func(*testing.T, *clientv3.Client){
		"user replaced": func(t *testing.T, root *clientv3.Client) {
			succeeds(t)(root.UserDelete(t.Context(), "alice"))
			succeeds(t)(root.UserAdd(t.Context(), "alice", "new"))
			succeeds(t)(root.UserGrantRole(t.Context(), "alice", "root"))
		},
		"password changed": func(t *testing.T, root *clientv3.Client) {
			succeeds(t)(root.UserChangePassword(t.Context(), "alice", "new"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root, alice := guarded(t, "a/", "a0", "--auth-token=jwt,sign-method=HS256,priv-key="+key)
			conn, ctx := fixedToken(t, alice)
			succeeds(t)(root.c.UserGrantRole(t.Context(), "alice", "root"))
			succeeds(t)(pb.NewAuthClient(conn).RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "before"}))
			change(t, root.c)
			const outdated = "etcdserver: revision of auth store is old"
			_, err := pb.NewAuthClient(conn).RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "after"})
			refused(t, "adding a role", err, codes.InvalidArgument, outdated)
			snapshot, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
			succeeds(t)(snapshot, err)
			_, err = snapshot.Recv()
			refused(t, "a snapshot", err, codes.InvalidArgument, outdated)
			succeeds(t)(login(t, root.Daemon, "alice", "new").RoleAdd(t.Context(), "after"))
		})
	}
}

func TestGoClientReportsWhyItsWatchWasRevoked(t *testing.T) {
	t.Parallel()
	for cause, revoke := range map[string]func(context.Context, *clientv3.Client) (any, error){
		"permission denied": func(ctx context.Context, c *clientv3.Client) (any, error) {
			return c.UserRevokeRole(ctx, "alice", "hers")
		},
		"authentication failed": func(ctx context.Context, c *clientv3.Client) (any, error) {
			return c.UserDelete(ctx, "alice")
		},
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			root, alice := guarded(t, "a/", "a0")
			ctx := within(t, time.Minute)
			var watches []clientv3.WatchChan
			for _, key := range []string{"a/1", "a/2"} {
				events := alice.c.Watch(ctx, key, clientv3.WithCreatedNotify())
				<-events
				watches = append(watches, events)
			}
			succeeds(t)(revoke(ctx, root.c))
			root.put(t, "a/1", "forbidden")
			for _, events := range watches {
				r := <-events
				if r.Err() == nil || !strings.Contains(r.Err().Error(), cause) {
					t.Errorf("got %+v, want the error %q", r, cause)
				}
			}
		})
	}
}

func TestRevocationLeavesTheGoClientsOtherWatchesAlone(t *testing.T) {
	t.Parallel()
	root, alice := guarded(t, "a/", "a0")
	ctx := within(t, time.Minute)
	succeeds(t)(root.c.RoleGrantPermission(ctx, "hers", "b", "", clientv3.PermissionType(clientv3.PermRead)))
	kept := alice.c.Watch(ctx, "a/1", clientv3.WithCreatedNotify())
	revoked := alice.c.Watch(ctx, "b", clientv3.WithCreatedNotify())
	<-kept
	<-revoked
	root.put(t, "other", "1")
	succeeds(t)(root.c.Compact(ctx, root.put(t, "other", "2"))) // so that kept could not be resumed
	succeeds(t)(root.c.RoleRevokePermission(ctx, "hers", "b", ""))
	root.put(t, "b", "forbidden")
	for r := range revoked {
		t.Errorf("the revoked watch got %+v", r)
	}
	root.put(t, "a/1", "permitted")
	r := <-kept
	if len(r.Events) != 1 {
		t.Errorf("got %+v, want the event", r)
	}
}
