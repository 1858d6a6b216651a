//go:build integration || long

package operations

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"sluice/bench/process"
	"sluice/internal/condition"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

const refusedPeerLine = "refusing a peer that has other data under the same cluster ID"

func lineageOf(d *process.Daemon) string { return filepath.Join(d.Dir, "member/snap/lineage") }

func emptyDisks(t *testing.T, members ...*process.Daemon) {
	t.Helper()
	for _, d := range members {
		d.Kill()
		check(t, os.RemoveAll(d.Dir))
	}
}

// wantFailedStart starts d, and waits for it to fail with all texts.
func wantFailedStart(t *testing.T, d *process.Daemon, texts ...string) {
	t.Helper()
	check(t, d.Spawn())
	wantExit(t, d, texts...)
}

func awaitRivalReport(t *testing.T, d *process.Daemon, want bool) {
	t.Helper()
	wait.For(t, "a change of the report about the other cluster", func() bool {
		s := clusterStatus(t, d)
		return s.Leader != "" && strings.Contains(findingsOfKinds(s, condition.OtherCluster), "same ID") == want
	})
}

func wantRefusedWrites(t *testing.T, members ...*process.Daemon) {
	t.Helper()
	for _, d := range members {
		for _, probe := range []string{"/health", "/readyz"} {
			awaitFencePage(t, d.Client+probe, "", http.StatusServiceUnavailable, "an earlier cluster")
		}
		client := connect(t, "", d)
		for _, err := range []error{errOf(client.Put(bounded(t), "k-late", "")), errOf(client.Grant(bounded(t), 60))} {
			if err == nil || !strings.Contains(err.Error(), "remove that member to keep this cluster") {
				t.Fatalf("a write through %s ended with %v", d.Name, err)
			}
		}
	}
}

func TestSecondClusterReportsTheSurvivorUntilItIsReplaced(t *testing.T) {
	t.Parallel()
	sluice := testkit.Sluice(t)
	c := startCluster(t, sluice, sluice, sluice)
	emptied, survivor := slices.Clone(c.Members[:2]), c.Members[2]
	putRevision(t, connect(t, "", survivor), "k-old")
	putRevision(t, connect(t, "", survivor), "k-older")
	check(t, survivor.Stop())
	emptyDisks(t, emptied...)
	startTogether(t, emptied...)
	putRevision(t, connect(t, "", emptied...), "k-new")
	wantKeyNames(t, "k-new", emptied...)

	wantFailedStart(t, survivor, survivor.Dir+" holds one of them, at revision 3", "m1 at revision 2", "m2 at revision 2")
	awaitRivalReport(t, emptied[0], true)
	wantRefusedWrites(t, emptied...)
	for _, d := range emptied {
		check(t, d.Stop())
	}
	spawnAll(t, emptied...)
	wantKeyNames(t, "k-new", emptied...)
	awaitRivalReport(t, emptied[0], true)
	wantRefusedWrites(t, emptied...)
	check(t, downloadSnapshot(bounded(t), connect(t, "", emptied[0])))

	// The second cluster's verdict on the ID must not tell the operator to delete the first cluster's data.
	check(t, c.Remove(bounded(t), survivor))
	awaitRivalReport(t, emptied[0], false)
	wantFailedStart(t, survivor, "two clusters have the same ID")
	for _, d := range emptied {
		awaitWrite(t, d)
	}
	if strings.Contains(survivor.Log(), "must be removed") {
		t.Errorf("the survivor was told to remove its data:\n%s", survivor.Log())
	}
}

// Under kubeadm, the first member's --initial-cluster lists only itself for ever.
func TestFirstMemberThatBootstrapsAgainStopsForGood(t *testing.T) {
	t.Parallel()
	sluice := testkit.Sluice(t)
	c := startCluster(t, sluice)
	for range 2 {
		check(t, errOf(c.Add(bounded(t), sluice, false)))
	}
	check(t, c.Await(t.Context()))
	first, others := c.Members[0], c.Members[1:]
	putRevision(t, connect(t, "", others...), "k-old")
	for _, d := range others {
		check(t, d.Stop())
	}
	emptyDisks(t, first)
	testkit.Start(t, first)
	startTogether(t, others...)
	wantExit(t, first, "holds a second cluster")
	wantKeyNames(t, "k-old", others...)
	awaitRivalReport(t, others[0], true)

	c.Kill()
	wantFailedStart(t, first, "holds a second cluster")
}

func TestFirstMemberServesNoEmptyStoreBesideItsRunningCluster(t *testing.T) {
	t.Parallel()
	sluice := testkit.Sluice(t)
	c := newCluster(t, sluice)
	first := c.Members[0]
	first.Advertised = strings.Replace(first.Peer, "127.0.0.1", "0.0.0.0", 1) // the same port, but no loopback address
	check(t, c.Start(t.Context()))
	for range 2 {
		check(t, errOf(c.Add(bounded(t), sluice, false)))
	}
	check(t, c.Await(t.Context()))
	emptyDisks(t, first)
	for range 3 {
		wantFailedStart(t, first, "has already been bootstrapped")
		if strings.Contains(first.Log(), "ready to serve client requests") {
			t.Fatalf("it has served:\n%s", first.Log())
		}
	}
	putRevision(t, connect(t, "", c.Members[1:]...), "k")
}

// A paused member, and a learner at any time, remembers a leader that is gone.
func TestSurvivorThatRemembersALeaderStopsNoSecondCluster(t *testing.T) {
	t.Parallel()
	for _, learner := range []bool{false, true} {
		sluice := testkit.Sluice(t)
		c := startCluster(t, sluice, sluice, sluice)
		if learner {
			check(t, errOf(c.Add(bounded(t), sluice, true)))
		}
		emptied, survivor := c.Members[:len(c.Members)-1], c.Members[len(c.Members)-1]
		testkit.AwaitLog(t, survivor, "ready to serve client requests")
		check(t, survivor.Signal(syscall.SIGSTOP))
		emptyDisks(t, emptied...)
		startTogether(t, emptied...)
		check(t, survivor.Signal(syscall.SIGCONT))
		wantExit(t, survivor, "may be the last copy")
		wantKeyNames(t, "", emptied...)
		if !learner { // which the second cluster does not list
			wantRefusedWrites(t, emptied...)
			check(t, c.Remove(bounded(t), survivor))
		}
		for _, d := range emptied {
			awaitWrite(t, d)
		}
		c.Kill()
	}
}

func TestSurvivorIsNotRepairedFromASecondCluster(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t).start()
	emptied, survivor := c.Members[:2], c.Members[2]
	c.Kill()
	emptyDisks(t, emptied...)
	startTogether(t, emptied...)
	c.damage(survivor, zeroPage)
	check(t, survivor.Spawn())
	c.awaitLog(survivor, "the donor belongs to another cluster with the same ID", 1)
	if _, err := os.Stat(oldDatabaseOf(survivor)); err == nil {
		t.Error("the survivor's database was replaced")
	}
}

func TestRollbacksCopiesAndRestoresAreNoSecondCluster(t *testing.T) {
	t.Parallel()
	sluice, tools := testkit.Sluice(t), need.Oracle(t)
	c := newQuickCluster(t, []string{sluice, sluice, sluice}, frequentSnapshots...)
	check(t, c.Start(t.Context()))
	client := connect(t, "", c.Members...)
	wantOneCluster := func(after string) {
		t.Helper()
		for range 20 {
			putRevision(t, client, "k")
		}
		testkit.SameHashes(bounded(t), t, c.Members...)
		running := slices.DeleteFunc(slices.Clone(c.Members), func(d *process.Daemon) bool { return d.Program != sluice })
		if strings.Contains(testkit.WholeLog(t, running...), refusedPeerLine) {
			t.Fatalf("a peer was refused after %s", after)
		}
	}
	visit := func(program string) func(*process.Daemon) {
		return func(d *process.Daemon) {
			startAs(t, d, program)
			wantOneCluster("a rollback")
			check(t, d.Stop())
		}
	}
	for _, step := range []struct {
		name   string
		change func(*process.Daemon)
	}{
		{"a rollback to etcd", visit(tools.Etcd)},
		{"a rollback to a release without directory IDs", visit(need.Release(t, "0.10.0"))},
		{"a rollback to the last release", visit(need.LatestRelease(t))},
		{"a copy", func(d *process.Daemon) {
			check(t, os.CopyFS(d.Dir+"-copy/member", os.DirFS(d.Dir+"/member")))
			d.Dir += "-copy"
		}},
		{"a damaged record", func(d *process.Daemon) { check(t, os.WriteFile(lineageOf(d), []byte("{"), 0o600)) }},
		{"a deleted record", func(d *process.Daemon) { check(t, os.Remove(lineageOf(d))) }},
		{"another member's record", func(d *process.Daemon) {
			other := c.Members[(slices.Index(c.Members, d)+1)%len(c.Members)]
			check(t, os.Remove(lineageOf(d)))
			check(t, os.Link(lineageOf(other), lineageOf(d)))
		}},
	} {
		for _, d := range c.Members[:2] {
			check(t, d.Stop())
			step.change(d)
			startAs(t, d, sluice)
			wantOneCluster(step.name)
		}
	}

	// etcdutl gives a restored cluster its old IDs.
	backup := filepath.Join(t.TempDir(), "backup.db")
	check(t, errOf(testkit.Etcdctl(bounded(t), c.Members[0], "snapshot", "save", backup)))
	for range 2 {
		emptyDisks(t, c.Members...)
		restoreCluster(t, []string{tools.Etcdutl, "snapshot", "restore"}, backup, c)
		wantOneCluster("a restore")
	}
}
