package scenarios

import (
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/stages/replicate/peer"
	"sluice/tests/testkit"
	"sluice/tests/testkit/simnet"
)

// countedDatabases counts the snapshots that a member receives.
type countedDatabases struct {
	peer.Databases
	count *atomic.Int64
}

func (d countedDatabases) SaveDB(index uint64, r io.Reader) (bytes int64, err error) {
	d.count.Add(1)
	return d.Databases.SaveDB(index, r)
}

// quietPlan has three members with the default limits, on a network that loses nothing.
func quietPlan() plan {
	return plan{
		seed: 1, members: 3, snapshotCount: 10_000, catchUp: 5000, segment: 16 << 20, unsynced: 16 << 20,
		faults: simnet.Faults{DelayMin: 200 * time.Microsecond, DelayMax: 500 * time.Microsecond},
	}
}

// startQuiet starts the members of p. The caller closes the cluster.
func startQuiet(t *testing.T, dir string, p plan) *cluster {
	c := newCluster(t, dir, p)
	c.up()
	testkit.Check(t, c.err)
	return c
}

// follower returns a running member that does not lead.
func (c *cluster) follower() *member {
	all, leader := c.all(), c.leader()
	return all[slices.IndexFunc(all, func(m *member) bool { return m != leader && m.process() != nil })]
}

// clientOf returns a client of m that is closed when the test ends.
func (c *cluster) clientOf(m *member) *clientv3.Client {
	client := c.client(m)
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}
