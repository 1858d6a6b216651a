//go:build long

package archive

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit"
)

func TestChangedRecipientGetsABaseAndAMissingOneUploadsNothing(t *testing.T) {
	w := newWorld(t)
	w.start(1, w.encrypt())
	d := w.cluster.Members[0]
	restart := func(recipientFlags ...string) {
		w.check(d.Stop())
		d.Extra = append(slices.DeleteFunc(d.Extra, func(flag string) bool {
			return strings.HasPrefix(flag, "--archive-recipient")
		}), recipientFlags...)
		w.check(d.Start(w.Context()))
	}
	wait := testkit.Wait{Limit: waitTimeout, Attempt: waitTimeout, Pause: waitTimeout / 500}
	revision := w.put("first")

	second := w.encrypt() // the first key is lost
	restart(second)
	wait.Metric(w, d, "sluice_archive_bases_total", 1)
	w.wantRestorable(w.hashAt(w.connect("", d), revision))
	if out, err := w.sluice("archive", "list", archiveURL); err != nil || !strings.Contains(out, second[len(second)-8:]) {
		t.Errorf("list does not name the new key: %v\n%s", err, out)
	}
	if out, err := w.sluice("archive", "verify", archiveURL); err == nil || !strings.Contains(out, "\nok ") {
		t.Errorf("verify must check the new chain, and fail for the old one: %v\n%s", err, out)
	}
	w.check(errOf(w.sluice("archive", "verify", archiveURL, "--since=0s", "--max-age=1h")))
	if _, err := w.sluice("archive", "verify", archiveURL, "--since=0s", "--max-age=1ms"); err == nil {
		t.Error("verify passes an archive that is too old")
	}

	restart()
	revision = w.put("secret")
	if samples := wait.Metric(w, d, "sluice_archive_problem", 1); samples["sluice_archive_objects_total"] != 0 {
		t.Error("objects were uploaded without a recipient")
	}
	out, _ := exec.CommandContext(w.bounded(), testkit.Sluice(w), "status", "--data-dir", d.Dir).CombinedOutput()
	if !strings.Contains(string(out), "--archive-recipient") {
		t.Errorf("the status does not name the cause:\n%s", out)
	}

	restart("--archive-recipient=none")
	wait.Metric(w, d, "sluice_archive_bases_total", 1)
	w.identity = nil
	w.wantRestorable(w.hashAt(w.connect("", d), revision))
}
