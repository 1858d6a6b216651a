//go:build integration || long

package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// way is a direction in which a running cluster is moved.
type way struct{ from, to string }

var ways = []way{{"etcd", "sluice"}, {"sluice", "etcd"}}

// A running cluster is moved from one kind to the other, member by member, under traffic: each member is removed
// and a learner of the other kind takes its place and is promoted. Nothing is lost, no watch event missing or
// repeated, all members of both kinds have equal hashes after each step, either kind leads.
func TestMoveByReplacement(t *testing.T) {
	t.Parallel()
	for _, w := range ways {
		t.Run(fmt.Sprintf("%s to %s", w.from, w.to), func(t *testing.T) {
			s := seed(t)
			c := cluster(t, false, programs(t, w.from, w.from, w.from), snapshots...)
			tr := start(t, c, s)
			for _, d := range append([]*process.Daemon{}, c.Members...) {
				awaitOperations(t, tr.Done, 100)
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				if _, err := c.Replace(ctx, d, program(t, w.to)); err != nil {
					t.Fatalf("%v\n%s", err, logs(c))
				}
				cancel()
				leadEverywhere(t, c)
				sameHashes(t, c)
			}
			awaitOperations(t, tr.Done, 100)
			judge(t, c, tr)
		})
	}
}

// The same, by stopping each member and starting the other kind on its data directory.
func TestMoveOnTheSameData(t *testing.T) {
	t.Parallel()
	for _, w := range ways {
		t.Run(fmt.Sprintf("%s to %s", w.from, w.to), func(t *testing.T) {
			s := seed(t)
			c := cluster(t, false, programs(t, w.from, w.from, w.from), snapshots...)
			tr := start(t, c, s)
			for _, d := range c.Members {
				awaitOperations(t, tr.Done, 100)
				if err := d.Stop(); err != nil {
					t.Fatal(err)
				}
				d.Program = program(t, w.to)
				if err := d.Start(t.Context()); err != nil {
					t.Fatal(err)
				}
				leadEverywhere(t, c)
				sameHashes(t, c)
			}
			awaitOperations(t, tr.Done, 100)
			judge(t, c, tr)
		})
	}
}

// snapshots makes members forget their log early, so that whoever comes is sent a snapshot.
var snapshots = []string{"--snapshot-count=100", "--snapshot-catchup-entries=10"}

// awaitOperations waits until more operations have succeeded.
func awaitOperations(t *testing.T, done func() int64, more int64) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for until := done() + more; done() < until; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d operations in a minute", done()-(until-more))
		}
	}
}

// leadEverywhere has each member lead for a moment.
func leadEverywhere(t *testing.T, c *process.Cluster) {
	t.Helper()
	for _, d := range c.Members {
		lead(t, c, d)
	}
}

// lead moves the leadership to d.
func lead(t *testing.T, c *process.Cluster, d *process.Daemon) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	id, err := c.ID(ctx, d)
	if err != nil {
		t.Fatal(err)
	}
	for {
		leader, err := c.Leader(ctx)
		if leader == d {
			return
		}
		if err == nil {
			attempt, cancel := context.WithTimeout(ctx, 3*time.Second) // etcd waits for ever if another member wins
			_, err = testkit.Connect(t, leader).MoveLeader(attempt, id)
			cancel()
		}
		if ctx.Err() != nil {
			t.Fatalf("%s does not become leader: %v\n%s", d.Name, err, logs(c))
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// logs are the ends of what all members wrote.
func logs(c *process.Cluster) (all string) {
	for _, d := range c.Members {
		log := d.Log()
		all += fmt.Sprintf("--- %s, %s\n%s\n", d.Name, d.Program, log[max(0, len(log)-6000):])
	}
	return all
}
