//go:build integration || long

package chaos

import (
	"fmt"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// A crash can lose the last commit index, although the database has applied that entry. If that member is then elected
// by a follower that needs a snapshot, nothing commits until the follower has accepted it.
func TestQuorumFormsWhenTheLeaderHasLostItsCommitIndex(t *testing.T) {
	t.Parallel()
	for _, members := range []struct{ crashed, leader, follower string }{
		{"etcd", "etcd", "sluice"},
		{"etcd3.6", "etcd3.6", "sluice"},
		{"etcd", "sluice", "sluice"},
		{"etcd", "sluice", "etcd"},
	} {
		t.Run(fmt.Sprintf("%s leads %s", members.leader, members.follower), func(t *testing.T) {
			t.Parallel()
			paths := programs(t, members.crashed, members.follower, members.crashed)
			c := testkit.StartCluster(t, testkit.Spec{Programs: paths, Flags: snapshots})
			leader, follower, third := c.Members[0], c.Members[1], c.Members[2]
			lead(t, c, leader)
			follower.Kill()
			keys := crashAheadOfCommit(t, c, leader, third)

			leader.Program = program(t, members.leader)
			quorum := &process.Cluster{Members: c.Members[:2]}
			spawnAll(t, quorum)
			expectKeys(t, follower, keys)
			follower.Kill() // its log must match the database that it has installed
			testkit.Start(t, follower)
			_, err := testkit.Connect(t, follower).Put(wait.Context(t), "key/last", "v")
			testkit.Check(t, err)
			testkit.Start(t, third)
			expectKeys(t, third, keys+1)
			sameHashes(t, c)
		})
	}
}

// crashAheadOfCommit writes enough to compact the log, and kills both etcd members so that the database of m is ahead
// of its commit index. It returns the number of keys.
func crashAheadOfCommit(t *testing.T, c *process.Cluster, m, other *process.Daemon) (keys int64) {
	t.Helper()
	for range 5 {
		client := testkit.Connect(t, m)
		for range 120 {
			keys++
			_, err := client.Put(wait.Context(t), fmt.Sprint("key/", keys), "v")
			testkit.Check(t, err)
		}
		testkit.Check(t, saveSnapshot(wait.Context(t), client)) // commits the database
		m.Kill()
		other.Kill()
		if aheadOfCommit(t, m) {
			return keys
		}
		spawnAll(t, &process.Cluster{Members: []*process.Daemon{m, other}})
	}
	t.Fatalf("%s never lost its commit index\n%s", m.Name, logs(c))
	return 0
}

// aheadOfCommit reports whether the database of a dead member has applied more than its WAL marks as committed.
func aheadOfCommit(t *testing.T, m *process.Daemon) bool {
	t.Helper()
	db, log := readDirectory(t, m)
	return db.Index > log.HardState.Commit
}

func spawnAll(t *testing.T, c *process.Cluster) {
	t.Helper()
	for _, m := range c.Members {
		testkit.Check(t, m.Spawn())
	}
	awaitAll(t, c)
}

// awaitAll waits until the members are healthy. A failure shows all their logs, because any of them can be the cause.
func awaitAll(t *testing.T, c *process.Cluster) {
	t.Helper()
	if err := c.Await(t.Context()); err != nil {
		t.Fatalf("%v\n%s", err, logs(c))
	}
}

func expectKeys(t *testing.T, m *process.Daemon, want int64) {
	t.Helper()
	got, err := testkit.Connect(t, m).Get(wait.Context(t), "key/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	testkit.Check(t, err)
	if got.Count != want {
		t.Fatalf("%s has %d keys, want %d", m.Name, got.Count, want)
	}
}
