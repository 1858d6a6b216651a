//go:build integration || long

package operations

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// commitChangedEntry commits a transaction that the previous release executes and the current one refuses, and returns
// its error. Auth must be enabled, and is disabled afterwards.
func commitChangedEntry(t *testing.T, d *process.Daemon) error {
	t.Helper()
	_, err := connect(t, "app", d).Txn(bounded(t)).
		Then(clientv3.OpGet("k", clientv3.WithRange("a")), clientv3.OpPut("k1", "1")).Commit()
	check(t, errOf(connect(t, "root", d).AuthDisable(bounded(t))))
	return err
}

func expectKeyState(t *testing.T, c *process.Cluster, want string) {
	t.Helper()
	for _, d := range c.Members {
		if got := keyState(t, d); got != want {
			t.Errorf("%s has %s, want %s", d.Name, got, want)
		}
	}
}

func TestNewMemberDoesNotReapplyOldEntries(t *testing.T) {
	t.Parallel()
	release, current := need.FirstRelease(t), testkit.Sluice(t)
	for name, founder := range map[string]string{"first upgrade": release, "upgrade after a rollback": current} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, founder)
			d := c.Members[0]
			enableAuth(t, d)
			d.Kill()
			startAs(t, d, release)
			check(t, commitChangedEntry(t, d))
			want := keyState(t, d)
			check(t, d.Stop())
			startAs(t, d, current)
			d.Kill() // the snapshot must survive a crash
			startAs(t, d, current)
			learner, err := c.Add(bounded(t), current, true)
			check(t, err)
			check(t, c.Promote(bounded(t), learner))
			expectKeyState(t, c, want)

			check(t, errOf(connect(t, "", d).AuthEnable(bounded(t))))
			if err := commitChangedEntry(t, d); !errors.Is(err, rpctypes.ErrPermissionDenied) {
				t.Errorf("the entry must be refused under the current rules, got %v", err)
			}
		})
	}
}

func TestLaggingMemberDoesNotReapplyOldEntries(t *testing.T) {
	t.Parallel()
	release, current := need.FirstRelease(t), testkit.Sluice(t)
	c := startCluster(t, release, release, release)
	lagging, rest := c.Members[0], c.Members[1:]
	check(t, lagging.Stop())
	keyState(t, rest[0]) // waits for a leader
	enableAuth(t, rest[0])
	check(t, commitChangedEntry(t, rest[0]))
	want := keyState(t, rest[1])
	for _, d := range rest {
		check(t, d.Stop())
		startAs(t, d, current)
	}
	startAs(t, lagging, current)
	expectKeyState(t, c, want)
}

func TestOnlyFirstStartSavesSnapshot(t *testing.T) {
	t.Parallel()
	d := startCluster(t, need.FirstRelease(t)).Members[0]
	c := connect(t, "", d)
	check(t, errOf(c.Put(bounded(t), "k", "v")))
	databaseHash := func() (hash uint32) {
		eventually(t, func(ctx context.Context) error {
			r, err := pb.NewMaintenanceClient(c.ActiveConnection()).Hash(ctx, &pb.HashRequest{})
			hash = r.GetHash()
			return err
		})
		return hash
	}
	eventually(t, func(ctx context.Context) error {
		status, err := d.Status(ctx)
		if err == nil && status.StorageVersion != "3.7.0" {
			return errors.New("the cluster version, which the hash covers, is not stored yet")
		}
		return err
	})
	want := databaseHash()
	for range 2 {
		check(t, d.Stop())
		startAs(t, d, testkit.Sluice(t))
		if files, err := filepath.Glob(filepath.Join(d.Dir, "member/snap/*.snap")); err != nil || len(files) != 1 {
			t.Errorf("snapshots: %v (%v), want one", files, err)
		}
		if got := databaseHash(); got != want {
			t.Errorf("the database hash changed from %d to %d", want, got)
		}
	}
}
