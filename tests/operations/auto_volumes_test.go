package operations

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

func wantExitCode(t *testing.T, d *process.Daemon, code int, text string) {
	t.Helper()
	awaitExitWith(t, text, d)
	if d.State().ExitCode() != code {
		t.Errorf("%s has ended with %v, want %d", d.Name, d.State(), code)
	}
}

func TestStartWithoutTheVolumeLeavesANoticeAndASupersededDirectory(t *testing.T) {
	t.Parallel()
	all := autoMembers(t, 3)
	spawnAll(t, all...)
	awaitVoters(t, "", all...)
	d, volume := all[1], all[1].Dir
	check(t, d.Stop())
	d.Dir += "-root-disk"
	testkit.Start(t, d)
	check(t, d.Stop())
	testkit.Start(t, d)
	awaitNotice(t, all[0], "m2 started without its data, and so replaced itself")
	awaitMetric(t, d, "sluice_notice_timestamp_seconds", 1)

	check(t, d.Stop())
	d.Dir = volume
	usual := d.Extra
	for range 2 {
		spawnAll(t, d)
		wantExitCode(t, d, 1, "below the mount point")
		giveFlags(all[1:2], "--force-new-cluster")
	}
	if report := examine(t, d, 1, "superseded", "mv "); strings.Contains(report, "Survivor rank") {
		t.Errorf("the doctor ranks it:\n%s", report)
	}

	d.Dir, d.Extra = volume+"-root-disk", usual
	spawnAll(t, d)
	_, ids := awaitVoters(t, "", all...)
	check(t, d.Stop())
	client := connect(t, "", all[0])
	eventually(t, func(context.Context) error { return errOf(client.MemberRemove(bounded(t), ids[1])) })
	spawnAll(t, d)
	wantExitCode(t, d, 0, "permanently removed")
}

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
