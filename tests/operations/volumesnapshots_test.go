//go:build integration || long

package operations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

func volumesOf(d *process.Daemon) []string {
	if slices.Contains(d.Extra, "--wal-dir") {
		return []string{d.Dir + "/member", walDirOf(d)}
	}
	return []string{d.Dir + "/member"}
}

// snapshotVolumes copies the directories of paused members.
func snapshotVolumes(t *testing.T, members ...*process.Daemon) {
	t.Helper()
	for _, d := range members {
		check(t, d.Signal(syscall.SIGSTOP))
		for _, dir := range volumesOf(d) {
			eventually(t, func(context.Context) error { // the signal takes effect a moment later
				return errors.Join(os.RemoveAll(dir+".snapshot"), os.CopyFS(dir+".snapshot", os.DirFS(dir)))
			})
		}
		check(t, d.Signal(syscall.SIGCONT))
	}
}

func restoreVolumes(t *testing.T, c *process.Cluster) {
	t.Helper()
	c.Kill()
	for _, d := range c.Members {
		for _, dir := range volumesOf(d) {
			check(t, errors.Join(os.RemoveAll(dir), os.Rename(dir+".snapshot", dir)))
		}
	}
}

func goBackToVolumeSnapshots(t *testing.T, o *operator) {
	c := o.startCluster(3)
	newest := c.Members[2]
	snapshotVolumes(t, c.Members[:2]...)
	putRevision(t, connect(t, "", newest), "later")
	check(t, errOf(connect(t, "", newest).Grant(bounded(t), 600))) // its entry stores that the put is committed
	snapshotVolumes(t, newest)
	seen := putRevision(t, connect(t, "", c.Members...), "lost")
	restoreVolumes(t, c)

	rank := func(d *process.Daemon) int {
		match := regexp.MustCompile(`Survivor rank: (\d+)`).FindStringSubmatch(o.run(0, d, nil))
		if match == nil {
			t.Fatalf("%s has no rank", d.Name)
		}
		n, err := strconv.Atoi(match[1])
		check(t, err)
		return n
	}
	if rank(newest) <= max(rank(c.Members[0]), rank(c.Members[1])) {
		t.Fatal("the newest snapshot does not have the highest rank")
	}
	o.run(1, newest, nil)
	wantKeyNames(t, "kept later", newest)
	check(t, newest.Stop())
	addFlags(auto, c.Members...)
	check(t, newest.Start(t.Context()))
	o.healthy = []*process.Daemon{newest}
	o.addBack(c.Members[:2]...)
	wantRecovered(t, "kept later", o.healthy...)

	client := connect(t, "", c.Members[0])
	if r := <-client.Watch(bounded(t), "k", clientv3.WithRev(seen+1)); !errors.Is(r.Err(), rpctypes.ErrCompacted) {
		t.Errorf("a watcher from before has got %v, want a compaction error", r.Err())
	}
	if revision := putRevision(t, client, "new"); revision <= seen {
		t.Errorf("revision %d is used again", revision)
	}
}

func TestMemberFromALaterVolumeSnapshotServesNothing(t *testing.T) {
	t.Parallel()
	for _, election := range []bool{true, false} {
		t.Run(fmt.Sprint("election=", election), func(t *testing.T) {
			t.Parallel()
			sluice := testkit.Sluice(t)
			c := startCluster(t, sluice, sluice, sluice)
			first, stray := c.Members[:2], c.Members[2]
			puts := func(d *process.Daemon, prefix string, n int) {
				client := connect(t, "", d)
				for i := range n {
					putRevision(t, client, fmt.Sprint(prefix, i))
				}
			}
			makeLeader(t, "", c, first[0])
			snapshotVolumes(t, first...)
			if election {
				makeLeader(t, "", c, first[1])
			}
			puts(stray, "only-", 30)
			snapshotVolumes(t, stray)
			restoreVolumes(t, c)
			startTogether(t, first...)
			puts(first[0], "after-", map[bool]int{true: 60, false: 5}[election])

			check(t, stray.Spawn())
			client := connect(t, "", stray)
			eventually(t, func(ctx context.Context) error {
				if strings.Contains(stray.Log(), "copies of different moments") {
					return nil
				}
				got, err := client.Get(ctx, "only-0")
				if err == nil && got.Count > 0 {
					t.Fatalf("the member has served %v, which the others lack", got.Kvs)
				}
				return errors.Join(errors.New("the member has not named the cause"), err)
			})
			for _, d := range first {
				awaitWrite(t, d)
			}
		})
	}
}
