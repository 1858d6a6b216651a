//go:build integration || long

package chaos

import (
	"context"
	"crypto/rand"
	"path/filepath"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"sluice/bench/process"
	"sluice/runtime/dbcheck"
	"sluice/stages/persist/wal"
	"sluice/tests/testkit"
	"sluice/tests/testkit/traffic"
	"sluice/tests/testkit/wait"
)

// victims says which members lose power.
type victims string

const (
	theLeader victims = "leader"
	aFollower victims = "follower"
	everyone  victims = "all" // the leader's disk stalls first
)

// powerLoss is one round: a member acknowledges writes while its disk stalls, and then the power fails.
type powerLoss struct {
	victims   victims
	scope     stallScope
	successor string // the program that starts on Sluice's crashed directories
}

// A member acknowledges writes that only its peers have synced. When it loses them, nothing that a client has seen is
// lost, and etcd starts on its directory.
func TestPowerLossInAStallLosesNothing(t *testing.T) {
	t.Parallel()
	runPowerLosses(t, []string{"sluice", "sluice", "sluice"}, []powerLoss{{everyone, wholeDisk, "etcd"}})
}

// stallingCluster is a cluster under traffic whose disks can stall and lose power.
type stallingCluster struct {
	*process.Cluster
	t       *testing.T
	traffic *traffic.Traffic
	disks   map[*process.Daemon]*disk
	acked   map[string]int64 // the revision of each key that a stalled member has acknowledged
}

func runPowerLosses(t *testing.T, members []string, rounds []powerLoss) {
	// A new leader sends no more entries to a stalled member until that responds, so the leader must stay.
	flags := append(slices.Clone(snapshots), "--election-timeout=2000")
	c := &stallingCluster{
		Cluster: testkit.Describe(t, testkit.Spec{Programs: programs(t, members...), Flags: flags}),
		t:       t, disks: map[*process.Daemon]*disk{}, acked: map[string]int64{},
	}
	c.verify("all")
	for _, m := range c.Members {
		c.disks[m] = newDisk(t, m)
	}
	testkit.Check(t, c.Start(t.Context()))
	c.traffic = start(t, c.Cluster, seed(t))
	var replaced []*process.Daemon
	for i, round := range rounds {
		c.returnToSluice(replaced)
		t.Logf("round %d: %+v", i, round)
		replaced = c.run(round)
	}
	judge(t, c.Cluster, c.traffic)
}

// verify selects etcd's self-checks for the next start of each member. Each program ignores the other's variable.
func (c *stallingCluster) verify(checks string) {
	c.SetEnv([]string{"ETCD_DISK_STALL_MAX=1h", "ETCD_VERIFY=" + checks})
}

// run returns the members that now run etcd in place of Sluice.
func (c *stallingCluster) run(round powerLoss) []*process.Daemon {
	t, stalled, leader := c.t, c.Members[0], c.Members[0]
	if round.victims == aFollower {
		leader = c.Members[1]
	}
	lead(t, c.Cluster, leader)
	awaitOperations(t, c.traffic.Done, 100)
	c.disks[stalled].stall(round.scope)
	applied := c.writeInStall(stalled)

	crashed := c.Members[:1]
	if round.victims == everyone {
		crashed = c.Members
	}
	c.cutPower(crashed)
	if last := checkDirectory(t, stalled); last >= applied {
		t.Fatalf("%s has applied entry %d and its WAL ends at %d: it has lost nothing", stalled.Name, applied, last)
	}
	// etcd asserts that a snapshot has the index of its database. That fails, also on a directory of its own, if it is
	// elected with a database that is ahead of its commit index.
	if round.victims == everyone && (aheadOfCommit(t, crashed[0]) || aheadOfCommit(t, crashed[1])) {
		c.verify("storage_wal")
		defer c.verify("all")
	}
	replaced := c.restart(crashed, program(t, round.successor))
	awaitOperations(t, c.traffic.Done, 50)
	c.checkAcked()
	sameHashes(t, c.Cluster)
	return replaced
}

// returnToSluice stops the etcd members that have replaced Sluice, which makes them verify their directories.
func (c *stallingCluster) returnToSluice(replaced []*process.Daemon) {
	var stops errgroup.Group // etcd waits for the open watches
	for _, m := range replaced {
		stops.Go(m.Stop)
	}
	testkit.Check(c.t, stops.Wait())
	for _, m := range replaced {
		testkit.AwaitLog(c.t, m, "verification of persisted state successful")
		m.Program = testkit.Sluice(c.t)
		testkit.Check(c.t, m.Spawn())
	}
	testkit.Check(c.t, c.Await(c.t.Context()))
}

// writeInStall writes and reads through m, whose WAL is stalled, and returns its applied index.
func (c *stallingCluster) writeInStall(m *process.Daemon) uint64 {
	t, client, ctx := c.t, testkit.Connect(c.t, m), wait.Context(c.t)
	for range 20 {
		key := "stalled/" + rand.Text()
		put, err := client.Put(ctx, key, "v")
		if err != nil {
			t.Fatalf("put through %s in its stall: %v\n%s", m.Name, err, logs(c.Cluster))
		}
		c.acked[key] = put.Header.Revision
	}
	c.checkAckedOn(m)
	testkit.Wait{Limit: wait.Limit, Pause: 20 * time.Millisecond}.Metric(t, m, "sluice_raft_unsynced_bytes", 1)
	status, err := m.Status(ctx)
	testkit.Check(t, err)

	// Both need a database commit, which must wait for the WAL.
	for _, request := range []func(context.Context, *clientv3.Client) error{saveSnapshot, defragment} {
		_ = request(testkit.Timeout(t, 300*time.Millisecond), client) // checkDirectory judges the effect
	}
	return status.RaftAppliedIndex
}

func (c *stallingCluster) cutPower(members []*process.Daemon) {
	for _, m := range members {
		c.disks[m].stall(wholeDisk)
	}
	time.Sleep(100 * time.Millisecond) // for the traffic to leave unsynced writes on each of them
	for _, m := range members {
		m.Kill()
	}
	for _, m := range members {
		audit(c.t, m)
		c.disks[m].dropUnsynced(c.t, m)
	}
}

// readDirectory reads the database and the WAL of a dead member.
func readDirectory(t *testing.T, m *process.Daemon) (dbcheck.Facts, dbcheck.Log) {
	t.Helper()
	db, err := dbcheck.Check(t.Context(), filepath.Join(m.Dir, "member", "snap", "db"), dbcheck.Options{})
	testkit.Check(t, err)
	log, err := dbcheck.CheckLog(walDir(m), wal.Snapshot{})
	testkit.Check(t, err)
	return db, log
}

// checkDirectory fails the test unless the WAL of a dead member covers its database. It returns the WAL's last index.
func checkDirectory(t *testing.T, m *process.Daemon) uint64 {
	t.Helper()
	db, log := readDirectory(t, m)
	if log.State != dbcheck.LogSound {
		t.Fatalf("the WAL of %s is %v: %v", m.Name, log.State, log.Cause)
	}
	t.Logf("%s: database at %d, WAL at %d, committed %d", m.Name, db.Index, log.LastIndex, log.HardState.Commit)
	if db.Index > log.LastIndex {
		t.Fatalf("the database of %s is ahead of its WAL", m.Name)
	}
	return log.LastIndex
}

// restart starts the crashed members, with successor in place of Sluice. It returns those whose program has changed.
// A third member starts only once the first two have a leader, so the one that was stalled is part of that quorum.
func (c *stallingCluster) restart(crashed []*process.Daemon, successor string) (replaced []*process.Daemon) {
	for i, m := range crashed {
		if m.Program == testkit.Sluice(c.t) && m.Program != successor {
			m.Program = successor
			replaced = append(replaced, m)
		}
		if i == 2 {
			awaitAll(c.t, &process.Cluster{Members: crashed[:2]})
		}
		testkit.Check(c.t, m.Spawn())
	}
	awaitAll(c.t, c.Cluster)
	return replaced
}

func (c *stallingCluster) checkAcked() {
	for _, m := range c.Members {
		c.checkAckedOn(m)
	}
}

// checkAckedOn fails the test unless m has every write that was acknowledged in a stall, at its revision.
func (c *stallingCluster) checkAckedOn(m *process.Daemon) {
	client := testkit.Connect(c.t, m)
	defer func() { _ = client.Close() }() // an open connection would delay a later stop
	got, err := client.Get(wait.Context(c.t), "stalled/", clientv3.WithPrefix())
	testkit.Check(c.t, err)
	if len(got.Kvs) != len(c.acked) {
		c.t.Fatalf("%s has %d of the %d keys", m.Name, len(got.Kvs), len(c.acked))
	}
	for _, kv := range got.Kvs {
		if want := c.acked[string(kv.Key)]; kv.ModRevision != want {
			c.t.Fatalf("%s has %s at revision %d, want %d", m.Name, kv.Key, kv.ModRevision, want)
		}
	}
}
