//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestNoSpaceEndsBesideMembersThatCannotDefragment(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t, "--auto-repair=false", "--scrub-interval=1s", fmt.Sprint("--quota-backend-bytes=", smallQuota)).start()
	fenced, healthy := c.Members[2], []*process.Daemon{c.Members[0], c.Members[1]}
	c.damage(fenced, changeValue)
	awaitFencedProbe(t, fenced)
	client := connect(t, "", healthy...)
	fillToQuota(t, client)
	deleteAndCompact(t, client, "fill/")
	for _, d := range healthy {
		eventually(t, func(ctx context.Context) error { // until the compaction has freed the pages
			if _, err := client.Defragment(ctx, d.Client); err != nil {
				return err
			}
			if s, err := client.Status(ctx, d.Client); err != nil || s.DbSize > smallQuota/2 {
				return errors.Join(err, fmt.Errorf("%s has not shrunk: %v", d.Name, s))
			}
			return nil
		})
	}
	check(t, errOf(client.AlarmDisarm(bounded(t), &clientv3.AlarmMember{})))
	expectWritesBeside(t, client, fenced)
}

func TestLearnerOverItsQuotaRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	program := testkit.Sluice(t)
	c := startCluster(t, program)
	learner, err := c.Announce(t.Context(), program, true)
	check(t, err)
	learner.Extra = append(learner.Extra, "--quota-backend-bytes=1")
	check(t, learner.Start(t.Context()))
	expectWritesBeside(t, connect(t, "", c.Members[0]), learner)
}

// expectWritesBeside writes keys, each after d has applied the previous one, and expects no alarm.
func expectWritesBeside(t *testing.T, client *clientv3.Client, d *process.Daemon) {
	t.Helper()
	for range 20 {
		put, err := client.Put(bounded(t), "k", fillValue)
		check(t, err)
		eventually(t, func(ctx context.Context) error {
			if s, err := d.Status(ctx); err != nil || s.Header.Revision < put.Header.Revision {
				return errors.Join(err, fmt.Errorf("%s has not applied the write: %v", d.Name, s))
			}
			return nil
		})
	}
	awaitNoSpaceAlarms(t, client, 0)
}

func TestRepairWaitsUntilItLeavesTheReserve(t *testing.T) {
	t.Parallel()
	volume := t.TempDir()
	if err := syscall.Mount("tmpfs", volume, "tmpfs", 0, "size=64m"); err != nil {
		need.SkipMissing(t, fmt.Errorf("a small volume needs the right to mount: %w", err))
	}
	t.Cleanup(func() { _ = syscall.Unmount(volume, syscall.MNT_DETACH) })
	c := newRepairCluster(t, "--scrub-interval=1s", "--volume-reserve-bytes=16MiB")
	small := c.Members[2]
	small.Dir, small.Extra = filepath.Join(volume, "data"), append(small.Extra, "--wal-dir="+t.TempDir())
	c.start()
	client := connect(t, "", c.Members[0], c.Members[1])
	for i := range 100 {
		eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, fmt.Sprint("fill/", i), fillValue)) })
	}
	other := filepath.Join(volume, "other") // leaves about 19 MiB beside 7 MiB of data and the ballast
	check(t, os.WriteFile(other, make([]byte, 34<<20), 0o600))
	c.damage(small, changeValue)
	c.awaitLog(small, "for the volume's reserve", 1)
	check(t, errOf(client.Put(bounded(t), "k", "v")))
	if strings.Contains(small.Log(), repairedLine) {
		t.Fatal("the repair did not wait")
	}
	check(t, os.Remove(other))
	c.awaitLog(small, repairedLine, 1)
}

func TestClientsAvoidAMemberThatRestartedWithoutAQuorum(t *testing.T) {
	t.Parallel()
	c := testkit.StartCluster(t, testkit.Spec{Size: 3, Links: true})
	alone := c.Members[2]
	check(t, errOf(connect(t, "", alone).Put(bounded(t), "k", "v")))
	check(t, alone.Stop())
	c.Links.Isolate(alone.Name)
	check(t, alone.Spawn())
	eventually(t, func(ctx context.Context) error { return errOf(alone.Status(ctx)) })

	eventually(t, func(ctx context.Context) error { return errOf(connect(t, "", c.Members[0]).Put(ctx, "k", "v")) })
	client := connect(t, "", c.Members...)
	for range 4 {
		check(t, errOf(client.Put(bounded(t), "k", "v")))
		check(t, errOf(client.Get(bounded(t), "k")))
	}
}
