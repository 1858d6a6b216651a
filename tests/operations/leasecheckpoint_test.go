//go:build integration || long

package operations

import (
	"context"
	"fmt"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

const checkpointedTTL = 20 // seconds

func secondsLeft(t *testing.T, client *clientv3.Client, id clientv3.LeaseID) (left int64) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		got, err := client.TimeToLive(ctx, id)
		if err == nil {
			left = got.TTL
		}
		return err
	})
	return left
}

// agedLease returns a lease that three elections have kept alive for longer than its TTL. By default, less than its TTL
// is then left until its limit.
func agedLease(t *testing.T, client *clientv3.Client, elect func()) clientv3.LeaseID {
	t.Helper()
	lease, err := client.Grant(bounded(t), checkpointedTTL)
	check(t, err)
	for range 3 {
		elect()
		first := secondsLeft(t, client, lease.ID)
		eventually(t, func(context.Context) error {
			if left := secondsLeft(t, client, lease.ID); left > first-10 { // past the checkpoint at 8 s
				return fmt.Errorf("%d s are left", left)
			}
			return nil
		})
	}
	return lease.ID
}

func restartOf(t *testing.T, d *process.Daemon) func() {
	return func() {
		d.Kill()
		testkit.Start(t, d)
	}
}

// renewLease returns a function that requires the lease to last for its TTL from this renewal.
func renewLease(t *testing.T, client *clientv3.Client, id clientv3.LeaseID) (wantWholeTTL func(when string)) {
	t.Helper()
	var sent time.Time
	eventually(t, func(ctx context.Context) error {
		sent = time.Now()
		return errOf(client.KeepAliveOnce(ctx, id))
	})
	return func(when string) {
		t.Helper()
		if left := secondsLeft(t, client, id); float64(left+1)+time.Since(sent).Seconds() < checkpointedTTL {
			t.Fatalf("%s: %d s are left, %v after a renewal", when, left, time.Since(sent))
		}
	}
}

func forEachRollback(t *testing.T, test func(t *testing.T, older string)) {
	for name, older := range map[string]string{
		"etcd": need.Oracle(t).Etcd, "release": need.LatestRelease(t),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, older)
		})
	}
}

func TestCheckpointShortensNoLeaseThatAnOlderLeaderRenews(t *testing.T) {
	t.Parallel()
	forEachRollback(t, func(t *testing.T, older string) {
		program := testkit.Sluice(t)
		c := startCluster(t, program, program, program)
		makeLeader(t, "", c, c.Members[0])
		client := connect(t, "", c.Members...)
		leader := 0
		elect := func() {
			leader = 1 - leader
			makeLeader(t, "", c, c.Members[leader])
		}
		id := agedLease(t, client, elect)
		elect()
		if left := secondsLeft(t, client, id); left >= checkpointedTTL-2 {
			t.Fatalf("the lease had no checkpoint: %d s are left after an election", left)
		}

		c.Members[2].Kill()
		startAs(t, c.Members[2], older)
		makeLeader(t, "", c, c.Members[2])
		wantWholeTTL := renewLease(t, client, id)
		wantWholeTTL("under the older leader")
		for _, d := range c.Members[:2] {
			makeLeader(t, "", c, d)
			wantWholeTTL("under " + d.Name)
		}
	})
}

func TestCheckpointShortensNoLeaseAfterACrashAndARollback(t *testing.T) {
	t.Parallel()
	forEachRollback(t, func(t *testing.T, older string) {
		d := testkit.StartMember(t)
		client := connect(t, "", d)
		id := agedLease(t, client, restartOf(t, d))
		d.Kill()
		startAs(t, d, older)
		wantWholeTTL := renewLease(t, client, id)
		wantWholeTTL("after the rollback")
		for range 2 {
			d.Kill()
			startAs(t, d, testkit.Sluice(t))
			wantWholeTTL("after the upgrade")
		}
	})
}

// Release 0.11.0 wrote a checkpoint after each tenth of the TTL, with the time until the lease's end.
func TestLeaseWithACheckpointOfAReleaseKeepsItsKeyAndEndsOnTime(t *testing.T) {
	t.Parallel()
	c := startCluster(t, need.Release(t, "0.11.0"), testkit.Sluice(t))
	makeLeader(t, "", c, c.Members[0])
	client, began := connect(t, "", c.Members[1]), time.Now()
	lease, err := client.Grant(bounded(t), checkpointedTTL)
	check(t, err)
	check(t, errOf(client.Put(bounded(t), "k", "v", clientv3.WithLease(lease.ID))))
	eventually(t, func(context.Context) error {
		if left := secondsLeft(t, client, lease.ID); left > checkpointedTTL-7 {
			return fmt.Errorf("%d s are left", left)
		}
		return nil
	})
	makeLeader(t, "", c, c.Members[1])
	got, err := client.TimeToLive(bounded(t), lease.ID, clientv3.WithAttachedKeys())
	check(t, err)
	if len(got.Keys) != 1 || got.TTL >= checkpointedTTL-2 || float64(got.TTL+1)+time.Since(began).Seconds() < checkpointedTTL {
		t.Errorf("%d keys and %d s are left after %v", len(got.Keys), got.TTL, time.Since(began))
	}
}
