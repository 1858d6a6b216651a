//go:build integration || long

package operations

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

func TestRollingUpgradeAndRollbackLoseNothing(t *testing.T) {
	t.Parallel()
	for name, need := range map[string]func(testing.TB) string{
		"first": need.FirstRelease, "latest": need.LatestRelease,
	} {
		if !longtest.Includes(name, "latest") {
			continue
		}
		t.Run(name, func(t *testing.T) {
			release := need(t)
			t.Parallel()
			c, l := replaceUnderLoad(t, release, testkit.Sluice(t))
			for _, d := range c.Members {
				check(t, d.Stop())
				startAs(t, d, release)
				l.awaitProgress()
			}
			l.verify()
		})
	}
}

// replaceUnderLoad moves three members with auth, leases and mutual TLS from one program to another, one at a time.
// Both programs lead the mixed cluster. The load keeps running until the caller verifies it.
func replaceUnderLoad(t *testing.T, from, to string) (*process.Cluster, *load) {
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
	return c, l
}
