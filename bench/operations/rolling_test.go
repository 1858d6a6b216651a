package operations

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/runtime/longtest"
)

func TestMigrationFromEtcdKeepsHashesEqual(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	replaceUnderLoad(t, process.NeedOracle(t).Etcd, process.NeedSluice(t))
}

func TestRollingUpgradeLosesNothing(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	process.ForEachRelease(t, func(t *testing.T, release string) {
		t.Parallel()
		replaceUnderLoad(t, release, process.NeedSluice(t))
	})
}

func TestRollingRollbackLosesNothing(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	replaceUnderLoad(t, process.NeedSluice(t), process.NeedLatestRelease(t))
}

// replaceUnderLoad moves three members with auth, leases and mutual TLS from one program to another, one at a time.
// Both programs lead the mixed cluster.
func replaceUnderLoad(t *testing.T, from, to string) {
	c := newCluster(t, from, from, from)
	useMutualTLS(t, c)
	check(t, c.Start(t.Context()))
	enableAuth(t, c.Members[0])
	l := startLoad(t, c)
	l.awaitProgress()
	for i, d := range c.Members {
		compared := l.revision.Load()
		check(t, d.Stop())
		startAs(t, d, to)
		l.awaitProgress()
		for _, leader := range []*process.Daemon{d, c.Members[len(c.Members)-1]} {
			makeLeader(t, "root", c, leader)
			l.awaitProgress()
		}
		check(t, errOf(l.targets[i].root.Compact(bounded(t), compared, clientv3.WithCompactPhysical())))
		l.awaitProgress()
	}
	l.verify()
}
