//go:build long

package conformance

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// leaveFree fills the volume at dir with the file "other" until that many bytes are free.
func leaveFree(t *testing.T, dir string, bytes int64) {
	t.Helper()
	f, err := os.OpenFile(filepath.Join(dir, "other"), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	awaitSuccess(t, func(context.Context) error { // the member may take some of the space first
		var state syscall.Statfs_t
		info, err := f.Stat()
		if err = errors.Join(err, syscall.Statfs(dir, &state)); err != nil {
			return err
		}
		return syscall.Fallocate(int(f.Fd()), 0, 0, info.Size()+int64(state.Bavail)*int64(state.Bsize)-bytes)
	})
}

func freeAgain(t *testing.T, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		if err := os.Remove(filepath.Join(dir, "other")); err != nil {
			t.Fatal(err)
		}
	}
}

// onVolumes starts three members, each on a volume of its own, and returns the volumes and a client of all members.
func onVolumes(ctx context.Context, t *testing.T, mib int) (*process.Cluster, []string, *clientv3.Client) {
	t.Helper()
	program := testkit.Sluice(t)
	dirs := []string{volume(t, mib), volume(t, mib), volume(t, mib)}
	c := describe(t, []string{program, program, program}, false)
	for i, d := range c.Members {
		d.Dir = filepath.Join(dirs[i], "data")
	}
	if err := c.Start(ctx); err != nil {
		t.Fatal(err)
	}
	all, err := c.Connect()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = all.Close() })
	return c, dirs, all
}

// putAndGet expects every request to succeed at its first call.
func putAndGet(ctx context.Context, t *testing.T, client *clientv3.Client, value string) {
	t.Helper()
	for range 6 {
		_, err := client.Put(ctx, "k", value)
		if err == nil {
			_, err = client.Get(ctx, "k", clientv3.WithKeysOnly())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestOneFullVolumeDoesNotStopTheCluster(t *testing.T) {
	t.Parallel()
	ctx := within(t, 3*time.Minute)
	c, dirs, all := onVolumes(ctx, t, 300)
	full, err := c.Leader(ctx)
	if err != nil {
		t.Fatal(err)
	}
	var dir string
	for i, d := range c.Members {
		if d == full {
			dir = dirs[i]
		}
	}
	leaveFree(t, dir, 13<<20)
	testkit.AwaitLog(t, full, "volume is running out of space")
	putAndGet(ctx, t, connect(t, full), "the member itself takes writes")
	if status, body := probePage(t, full, "/health"); status != http.StatusOK {
		t.Errorf("/health: %d %s", status, body)
	}

	var watches []clientv3.WatchChan // one stream for each, spread over the members
	for range 6 {
		watcher := clientv3.NewWatcher(all)
		defer func() { _ = watcher.Close() }()
		watch := watcher.Watch(ctx, "last", clientv3.WithCreatedNotify())
		<-watch
		watches = append(watches, watch)
	}
	leaveFree(t, dir, 2<<20)
	testkit.AwaitLog(t, full, "transferring leadership because this member's volume is nearly full")
	awaitSuccess(t, func(ctx context.Context) error {
		if leader, err := c.Leader(ctx); err != nil || leader == full {
			return fmt.Errorf("no other member leads: %v", err)
		}
		_, err := all.Put(ctx, "k", fillValue)
		return err
	})
	testkit.AwaitLog(t, full, "volume is too full for the leader's entries")
	putAndGet(ctx, t, all, fillValue)
	if _, err := all.Put(ctx, "last", "v"); err != nil {
		t.Fatal(err)
	}
	for i, watch := range watches {
		if response := <-watch; len(response.Events) != 1 {
			t.Fatalf("watch %d did not move to another member: %v", i, response.Err())
		}
	}
	if status, body := probePage(t, full, "/readyz"); status == http.StatusOK || !strings.Contains(body, "out of disk space") {
		t.Errorf("/readyz: %d %s", status, body)
	}

	full.Kill()
	if err := full.Spawn(); err != nil {
		t.Fatal(err)
	}
	if _, err := connect(t, full).Status(ctx, full.Client); err != nil {
		t.Fatalf("status after a restart: %v\n%s", err, full.Log())
	}
	awaitSuccess(t, func(ctx context.Context) error {
		for range 6 {
			r, err := all.Get(ctx, "last", clientv3.WithSerializable())
			if err != nil || len(r.Kvs) == 0 {
				return fmt.Errorf("a serializable read was not sent to a member that has the key: %v", err)
			}
		}
		return nil
	})
	putAndGet(ctx, t, all, "beside a restarted member without room")
	freeAgain(t, dir)
	if err := c.Await(ctx); err != nil {
		t.Fatal(err)
	}
	putAndGet(ctx, t, connect(t, full), fillValue)
	sameHashes(ctx, t, c)
	for _, d := range c.Members {
		if strings.Contains(testkit.WholeLog(t, d), "raising the NOSPACE alarm") {
			t.Errorf("%s raised the alarm", d.Name)
		}
	}
}

func TestClusterWhoseVolumesAllFillServesReadsAndDeletes(t *testing.T) {
	t.Parallel()
	ctx := within(t, 3*time.Minute)
	c, _, _ := onVolumes(ctx, t, 96)
	s := attach(t, c.Members[0])
	stored := s.fillToAlarm(t, 32)
	for _, d := range c.Members {
		if got := attach(t, d).get(t, "big/", clientv3.WithPrefix(), clientv3.WithCountOnly()).Count; got < stored {
			t.Errorf("%s has %d keys after %d puts", d.Name, got, stored)
		}
	}
	s.deleteAndCompact(t)
	for _, d := range c.Members {
		awaitSuccess(t, func(ctx context.Context) error { // its compaction may still be running
			_, err := s.c.Defragment(ctx, d.Client)
			return err
		})
	}
	s.awaitWritable(t)
	sameHashes(ctx, t, c)
}

func TestVolumeAlarmEndsAfterARestartWithoutAFullMember(t *testing.T) {
	t.Parallel()
	ctx := within(t, 3*time.Minute)
	c, dirs, all := onVolumes(ctx, t, 300)
	leaveFree(t, dirs[1], 13<<20)
	leaveFree(t, dirs[2], 13<<20)
	awaitSuccess(t, func(ctx context.Context) error {
		if _, err := all.Put(ctx, "k", "v"); !errors.Is(err, rpctypes.ErrNoSpace) {
			return fmt.Errorf("put: %v", err)
		}
		return nil
	})
	for _, d := range c.Members {
		d.Kill()
	}
	freeAgain(t, dirs[1])
	if err := errors.Join(c.Members[0].Spawn(), c.Members[1].Spawn()); err != nil {
		t.Fatal(err)
	}
	attach(t, c.Members[0]).awaitWritable(t)
}
