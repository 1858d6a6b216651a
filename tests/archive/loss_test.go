//go:build long

package archive

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// go run ./bench compare idle measures how many seconds such a loss costs.
func TestLosingEveryDiskUnderLoad(t *testing.T) {
	t.Run("plain", func(t *testing.T) { loseEveryDisk(newWorld(t)) })
	t.Run("encrypted", func(t *testing.T) {
		w := newWorld(t)
		loseEveryDisk(w, w.encrypt())
		w.identity = nil
		_, err := w.sluice("restore", archiveURL, "--data-dir", w.TempDir())
		if err == nil || !strings.Contains(err.Error(), "encrypted") {
			t.Errorf("a restore without the key gave %v", err)
		}
	})
}

func loseEveryDisk(w *world, flags ...string) {
	w.start(3, flags...)
	kept, revoked := w.addLeasesAndUsers() // after the base, so that they must be replayed
	load := w.startLoad(w.connect("root", w.cluster.Members...))
	archived := load.advance(300)
	w.awaitArchived(archived)
	w.cluster.Kill()
	load.stop()
	// The disks are moved instead of deleted, because they must say later what the hash was.
	for _, d := range w.cluster.Members {
		w.check(os.Rename(d.Dir, d.Dir+".lost"))
		d.Dir, d.Extra = d.Dir+".lost", nil
	}

	sluice, etcd := testkit.Sluice(w), need.Oracle(w).Etcd
	var restored []hash
	for _, programs := range [][]string{{sluice, sluice, sluice}, {etcd}} {
		c := w.newCluster(programs)
		var revision int64
		for _, d := range c.Members {
			revision = w.restore(d, "--bump-revision=0")
		}
		w.check(c.Start(w.Context()))
		h := w.hashAt(w.connect("root", c.Members[len(c.Members)-1]), 0)
		if revision < archived || h.HashRevision != revision {
			w.Errorf("restored revision %d and serves %d, want at least %d", revision, h.HashRevision, archived)
		}
		restored = append(restored, h)
		w.wantLeasesAndUsers(c, kept, revoked)
		c.Kill()
	}
	w.Logf("restored revision %d of %d acknowledged", restored[0].HashRevision, load.acknowledged())

	w.check(w.cluster.Start(w.Context()))
	original := w.connect("root", w.cluster.Members[0])
	for _, got := range restored {
		if want := w.hashAt(original, got.HashRevision); got != want {
			w.Errorf("the restore has %+v, and the original %+v", got, want)
		}
	}
}

func (w *world) wantLeasesAndUsers(c *process.Cluster, kept, revoked clientv3.LeaseID) {
	root, app, ctx := w.connect("root", c.Members[0]), w.connect("app", c.Members[0]), w.bounded()
	lease, err := root.TimeToLive(ctx, kept, clientv3.WithAttachedKeys())
	w.check(err)
	if lease.GrantedTTL != 7200 || fmt.Sprintf("%s", lease.Keys) != fmt.Sprintf("[leased/%d]", kept) {
		w.Errorf("the lease has a TTL of %d and the keys %q", lease.GrantedTTL, lease.Keys)
	}
	lease, err = root.TimeToLive(ctx, revoked)
	w.check(err)
	if lease.TTL != -1 {
		w.Errorf("the revoked lease has %d s left", lease.TTL)
	}
	users, err := root.UserList(ctx)
	w.check(err)
	roles, err := root.RoleList(ctx)
	w.check(err)
	if want := []string{"app", "root"}; !slices.Equal(users.Users, want) || !slices.Equal(roles.Roles, want) {
		w.Errorf("the users are %v and the roles %v, want %v", users.Users, roles.Roles, want)
	}
	w.check(errOf(app.Put(ctx, "app/key", "v")))
	if _, err := app.Put(ctx, "other", "v"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		w.Errorf("a write outside the role's range gave %v", err)
	}
}
