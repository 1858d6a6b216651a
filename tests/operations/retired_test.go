//go:build integration || long

package operations

import (
	"os"
	"path/filepath"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestRolledBackDirectoryStartsAgainOnceItHasCaughtUpUnderEtcd(t *testing.T) {
	t.Parallel()
	sluice := testkit.Sluice(t)
	c := newCluster(t, sluice, sluice, sluice)
	addFlags("--election-timeout=2000", c.Members...) // a new leader would not know what the member had stored
	check(t, c.Start(t.Context()))
	makeLeader(t, "", c, c.Members[0])
	d := c.Members[2]
	check(t, d.Stop())
	check(t, os.CopyFS(filepath.Join(d.Dir+"-copy", "member"), os.DirFS(filepath.Join(d.Dir, "member"))))
	testkit.Start(t, d)
	putRevision(t, connect(t, "", d), "kept")
	check(t, d.Stop())
	d.Dir += "-copy"
	spawnAll(t, d)
	wantExitCode(t, d, 1, "lacks log entries that the member had acknowledged")

	makeLeader(t, "", &process.Cluster{Members: c.Members[:2]}, c.Members[1])
	startAs(t, d, need.Oracle(t).Etcd)
	wantKeyNames(t, "kept", d)
	check(t, d.Stop())
	d.Program = sluice
	check(t, errOf(doctorOf(t, d)))
	testkit.Start(t, d)
	wantKeyNames(t, "kept", d)
}
