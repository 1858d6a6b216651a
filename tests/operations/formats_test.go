//go:build integration || long

package operations

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// These tests open the files that release 0.11.0 has added.
const formatsRelease = "0.11.0"

func TestDirectoryIDsOfAReleaseStillExposeAnEmptiedMember(t *testing.T) {
	t.Parallel()
	release := need.Release(t, formatsRelease)
	c := startCluster(t, release)
	for range 2 {
		check(t, errOf(c.Add(bounded(t), release, false)))
	}
	check(t, c.Await(t.Context()))
	first, others := c.Members[0], c.Members[1:]
	putRevision(t, connect(t, "", others...), "k-old")
	for _, d := range others {
		check(t, d.Stop())
		d.Program = testkit.Sluice(t)
	}
	emptyDisks(t, first)
	startAs(t, first, testkit.Sluice(t))
	startTogether(t, others...)
	wantExit(t, first, "holds a second cluster")
	wantKeyNames(t, "k-old", others...)
}

func TestForceThatAReleaseMarkedIsStillIgnored(t *testing.T) {
	t.Parallel()
	release := need.Release(t, formatsRelease)
	c := newCluster(t, release)
	forced := c.Members[0]
	addFlags(forceFlag, forced)
	check(t, c.Start(t.Context()))
	check(t, errOf(c.Add(bounded(t), release, false)))
	check(t, c.Await(t.Context()))
	putRevision(t, connect(t, "", forced), "kept")
	check(t, forced.Stop())
	startAs(t, forced, testkit.Sluice(t))
	wantKeyNames(t, "kept", c.Members...)
	expectMembership(t, forced, c.Members)
}

func TestIncidentsOfAReleaseAreListedAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	d := startCluster(t, need.Release(t, formatsRelease)).Members[0]
	client := connect(t, "", d)
	check(t, errOf(client.Compact(bounded(t), putRevision(t, client, "k"))))
	awaitHistory(t, d, lastHour, `compacted up to revision 2`)
	check(t, d.Stop())
	startAs(t, d, testkit.Sluice(t))
	awaitHistory(t, d, lastHour, `m1 started Sluice.* compacted up to revision 2.* m1 is stopping.* m1 started Sluice`)
}

func TestSumOfAReleaseStillExposesAChangedValue(t *testing.T) {
	t.Parallel()
	d := startCluster(t, need.Release(t, formatsRelease)).Members[0]
	check(t, errOf(connect(t, "", d).Put(bounded(t), "account", soundAmount)))
	check(t, d.Stop())
	d.Program = testkit.Sluice(t)
	check(t, errOf(doctorOf(t, d)))
	replaceInFile(t, databaseOf(d), soundAmount, damagedAmount)
	if out, err := doctorOf(t, d); err == nil || !strings.Contains(out, sumMismatch) {
		t.Errorf("the doctor does not report the damage: %v\n%s", err, out)
	}
}

func TestRecordingOfAReleaseReplays(t *testing.T) {
	t.Parallel()
	const puts = 40
	source, target := testkit.StartMember(t), testkit.StartMember(t)
	client, file := connect(t, "", source), filepath.Join(t.TempDir(), "traffic.rec")
	recorder := exec.CommandContext(bounded(t), need.Release(t, formatsRelease),
		"bench", "record", "--endpoints", source.Client, "--duration", "5s", "--out", file)
	check(t, recorder.Start())
	patiently.Metric(t, source, "etcd_debugging_mvcc_watcher_total", 1)
	for range puts {
		putRevision(t, client, "/app/k")
	}
	check(t, recorder.Wait())
	check(t, errOf(runSluice(t, "bench", "--replay", file, "--endpoints", target.Client)))
	if revision := currentRevision(t, connect(t, "", target)); revision <= puts {
		t.Errorf("the replay of %d puts has led to revision %d", puts, revision)
	}
}
