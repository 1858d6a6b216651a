//go:build integration || long

package operations

import (
	"context"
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
