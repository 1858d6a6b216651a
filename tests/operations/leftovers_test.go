//go:build integration || long

package operations

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestForgottenForceIsIgnoredUntilItsMarkIsDeleted(t *testing.T) {
	t.Parallel()
	sluice := testkit.Sluice(t)
	c := newCluster(t, sluice)
	forced := c.Members[0]
	addFlags(forceFlag, forced)
	addFlags("--backend-batch-interval=1h", forced) // so that only its log has the new members
	check(t, c.Start(t.Context()))
	for range 2 {
		check(t, errOf(c.Add(bounded(t), sluice, false)))
	}
	check(t, c.Await(t.Context()))
	forced.Kill()
	putRevision(t, connect(t, "", c.Members[1:]...), "kept")

	c.Kill()
	check(t, c.Start(t.Context()))
	wantKeyNames(t, "kept", c.Members...)
	expectMembership(t, forced, c.Members)
	awaitFinding(t, "m1 still has --force-new-cluster", "--endpoint", forced.Client)

	check(t, forced.Stop())
	c.Kill()
	check(t, os.Remove(filepath.Join(forced.Dir, "member/snap/forced")))
	testkit.Start(t, forced)
	expectMembership(t, forced, c.Members[:1])
}

func TestCloneDoesNotStartUnderTheDefaultStateButAMovedMemberDoes(t *testing.T) {
	t.Parallel()
	sluice := testkit.Sluice(t)
	c := startCluster(t, sluice, sluice, sluice)
	original := c.Members[2]
	id, err := c.ID(bounded(t), original)
	check(t, err)
	check(t, original.Stop())
	clone := testkit.Member(t, sluice)
	clone.Name = "elsewhere"
	check(t, os.CopyFS(filepath.Join(clone.Dir, "member"), os.DirFS(filepath.Join(original.Dir, "member"))))
	wantFailedStart(t, clone, "this member has another name and peer URL")

	for _, d := range c.Members[:2] { // each has applied it afterwards
		client := connect(t, "", d)
		eventually(t, func(ctx context.Context) error { return errOf(client.MemberUpdate(ctx, id, []string{clone.Peer})) })
	}
	testkit.Start(t, clone)
}

func TestMemberRestartsWithoutItsNameAndInitialFlags(t *testing.T) {
	t.Parallel()
	c := testkit.StartCluster(t, testkit.Spec{Size: 3})
	d := c.Members[2]
	check(t, d.Stop())
	d.Name, d.Advertised, d.Founding = "default", "http://localhost:2380", []string{}
	testkit.Start(t, d)
}

func TestSnapshotRescuesALearnerWhoseVotersAreLost(t *testing.T) {
	t.Parallel()
	c := testkit.StartCluster(t, testkit.Spec{})
	learner, err := c.Add(bounded(t), testkit.Sluice(t), true)
	check(t, err)
	c.Members[0].Kill()
	check(t, errOf(testkit.Etcdctl(bounded(t), learner, "snapshot", "save", filepath.Join(t.TempDir(), "backup.db"))))
}

func TestSnapshotOfALaggingMemberHasEveryAcknowledgedWrite(t *testing.T) {
	t.Parallel()
	c := testkit.StartCluster(t, testkit.Spec{Size: 3, Links: true, Flags: []string{"--election-timeout=3000"}})
	testkit.NameLinks(t, c)
	leader, err := c.Leader(bounded(t))
	check(t, err)
	lagging := c.Members[(slices.Index(c.Members, leader)+1)%3]
	writer, reader := connect(t, "", leader), connect(t, "", lagging)
	check(t, errOf(reader.Get(bounded(t), "k")))
	c.Links.Delay(leader.Name, lagging.Name, 500*time.Millisecond)
	revision := putRevision(t, writer, "k")
	backup := saveSnapshot(t, reader)

	restored := newCluster(t, testkit.Sluice(t))
	restoreCluster(t, []string{need.Oracle(t).Etcdutl, "snapshot", "restore"}, backup, restored)
	if got := keyNames(t, connect(t, "", restored.Members...)); got != "k" {
		t.Errorf("the snapshot has the keys %q, want that of revision %d", got, revision)
	}
}
