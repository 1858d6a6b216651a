//go:build long

package operations

import (
	"os"
	"path/filepath"
	"testing"

	"sluice/tests/testkit"
)

func TestRolledBackOrClonedDirectoryNeverVotes(t *testing.T) {
	t.Parallel()
	all := autoMembers(t, 4, "--election-timeout=2000") // a new leader would not know what the member had stored
	voters, d, clone := all[:3], all[2], all[3]
	listFirst(all, 3, voters...)
	spawnAll(t, voters...)
	awaitVoters(t, "", voters...)
	check(t, d.Stop())
	check(t, os.CopyFS(filepath.Join(clone.Dir, "member"), os.DirFS(filepath.Join(d.Dir, "member"))))
	testkit.Start(t, d)
	spawnAll(t, clone)
	wantExitCode(t, clone, 1, "the data directory belongs to m3")

	putRevision(t, connect(t, "", d), "kept")
	check(t, d.Stop())
	d.Dir = clone.Dir
	for range 2 { // the second time, no leader can tell it
		spawnAll(t, d)
		wantExitCode(t, d, 1, "lacks log entries that the member had acknowledged")
		voters[0].Kill()
		voters[1].Kill()
	}
	examine(t, d, 1, "rollback", "member remove")
}

func TestPromotedStandbyVotesAgainAfterTheLossOfItsDisk(t *testing.T) {
	t.Parallel()
	all := autoMembers(t, 3, "--replace-dead-after=1h")
	d := all[0]
	giveFlags(all[:1], "--learner-role=standby")
	spawnAll(t, all...)
	awaitVoters(t, "", all...)
	loseDisks(t, d)
	testkit.Start(t, d)
	if status, err := connect(t, "", d).Status(bounded(t), d.Client); err != nil || status.IsLearner {
		t.Fatalf("it is ready, but does not vote: %v", err)
	}
}
