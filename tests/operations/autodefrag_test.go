//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// startWithSmallQuota starts size members. Each has --auto-defrag.
func startWithSmallQuota(t *testing.T, size int) (*process.Cluster, *clientv3.Client) {
	t.Helper()
	var programs []string
	for range size {
		programs = append(programs, testkit.Sluice(t))
	}
	c := newCluster(t, programs...)
	for _, d := range c.Members {
		d.Extra = append(d.Extra, "--auto-defrag", fmt.Sprint("--quota-backend-bytes=", smallQuota),
			"--election-timeout=500", "--heartbeat-interval=50")
	}
	check(t, c.Start(t.Context()))
	return c, connect(t, "", c.Members...)
}

// deleteAndCompact deletes the keys with a prefix and compacts the history.
func deleteAndCompact(t *testing.T, c *clientv3.Client, prefix string) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		r, err := c.Delete(ctx, prefix, clientv3.WithPrefix())
		if err != nil {
			return err
		}
		if _, err := c.Compact(ctx, r.Header.Revision); !errors.Is(err, rpctypes.ErrCompacted) {
			return err
		}
		return nil
	})
}

// keepWriting puts small keys in the background. The returned function stops that and lists the acknowledged ones.
func keepWriting(t *testing.T, c *clientv3.Client) (stop func() []string) {
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	var keys []string
	writer.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			if key := fmt.Sprint("kept/", n); errOf(c.Put(ctx, key, "v")) == nil {
				keys = append(keys, key)
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	stop = func() []string { cancel(); writer.Wait(); return keys }
	t.Cleanup(func() { stop() })
	return stop
}

func expectKeys(t *testing.T, d *process.Daemon, keys []string) {
	t.Helper()
	c, stored := connect(t, "", d), map[string]bool{}
	eventually(t, func(ctx context.Context) error {
		r, err := c.Get(ctx, "kept/", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		for _, kv := range r.Kvs {
			stored[string(kv.Key)] = true
		}
		return nil
	})
	for _, key := range keys {
		if !stored[key] {
			t.Fatalf("%s has lost %s", d.Name, key)
		}
	}
}

func TestEmptiedStoreTakesWritesAgain(t *testing.T) {
	t.Parallel()
	c, client := startWithSmallQuota(t, 1)
	fillToQuota(t, client)
	deleteAndCompact(t, client, "fill/")
	awaitWritable(t, c.Members...)
	for _, want := range []string{"the data in use fits the quota again", "disarmed the NOSPACE alarm"} {
		eventually(t, func(context.Context) error {
			if log := c.Members[0].Log(); !strings.Contains(log, want) {
				return fmt.Errorf("the log lacks %q:\n%s", want, log)
			}
			return nil
		})
	}
}

func TestEmptiedClusterRecoversRepeatedlyAndOpensInEtcd(t *testing.T) {
	t.Parallel()
	etcd := need.Oracle(t).Etcd
	c, client := startWithSmallQuota(t, 3)
	stop := keepWriting(t, client)
	for range 2 { // the second round is within the hour
		fillToQuota(t, client)
		deleteAndCompact(t, client, "fill/")
		awaitWritable(t, c.Members...)
	}
	keys := stop()
	if len(keys) == 0 {
		t.Fatal("no write was acknowledged")
	}
	state := keyState(t, c.Members[0])
	for _, d := range c.Members {
		expectKeys(t, d, keys)
	}
	for _, d := range c.Members {
		check(t, d.Stop())
		d.Program, d.Extra = etcd, nil
	}
	check(t, c.Start(t.Context()))
	expectKeyState(t, c, state)
	awaitWritable(t, c.Members...)
}

func TestFullStoreKeepsItsAlarmUntilEnoughIsDeleted(t *testing.T) {
	t.Parallel()
	c, client := startWithSmallQuota(t, 1)
	// A file that reaches the quota has an unknown number of free pages. Lowering the quota makes sure it is full.
	d := c.Members[0]
	flags := d.Extra
	check(t, d.Stop())
	d.Extra = nil
	check(t, d.Start(t.Context()))
	for n := range smallQuota/len(fillValue) + 1 {
		eventually(t, func(ctx context.Context) error {
			return errOf(client.Put(ctx, fmt.Sprint("fill/", n), fillValue))
		})
	}
	check(t, d.Stop())
	d.Extra = flags
	check(t, d.Start(t.Context()))
	fillToQuota(t, client)
	deleteAndCompact(t, client, "fill/6") // less than a tenth
	time.Sleep(5 * time.Second)           // longer than the member holds an alarm that it may disarm
	if _, err := client.Put(bounded(t), "k", "v"); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Fatalf("a write to a full store: %v", err)
	}
	metrics, err := d.Scrape(bounded(t))
	check(t, err)
	if n, ok := metrics["sluice_defrag_alarms_disarmed_total"]; !ok || n != 0 {
		t.Fatalf("the alarm was disarmed %v times (metric present: %t)", n, ok)
	}

	// The alarm outlives a restart, and so must the recovery.
	d.Kill()
	check(t, d.Spawn())
	deleteAndCompact(t, client, "fill/")
	awaitWritable(t, c.Members...)
}

func TestAlarmOfAStoppedMemberStaysUntilItIsRemoved(t *testing.T) {
	t.Parallel()
	c, _ := startWithSmallQuota(t, 3)
	alive, gone := c.Members[:2], c.Members[2]
	client := connect(t, "", alive...)
	id, err := c.ID(bounded(t), gone)
	check(t, err)
	fillToQuota(t, client)
	check(t, gone.Stop())
	eventually(t, func(ctx context.Context) error { // it may not have raised its alarm in time
		return errOf(pb.NewMaintenanceClient(client.ActiveConnection()).Alarm(ctx, &pb.AlarmRequest{
			Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: pb.AlarmType_NOSPACE,
		}))
	})
	deleteAndCompact(t, client, "fill/")
	awaitNoSpaceAlarms(t, client, 1)
	time.Sleep(2 * time.Second) // several reviews by the leader
	if _, err := client.Put(bounded(t), "k", "v"); err == nil {
		t.Fatal("the alarm of a current member was disarmed by another")
	}
	eventually(t, func(ctx context.Context) error {
		if _, err := client.MemberRemove(ctx, id); !errors.Is(err, rpctypes.ErrMemberNotFound) {
			return err
		}
		return nil
	})
	awaitWritable(t, alive...)
}
