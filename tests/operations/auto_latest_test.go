//go:build integration || long

package operations

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"filippo.io/age"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

const latest = "--initial-restore=latest"

// awaitArchiveEnd waits until a timeline ends at revision.
func awaitArchiveEnd(t *testing.T, d *process.Daemon, revision int64, archive ...string) {
	t.Helper()
	eventually(t, func(context.Context) error {
		list := exec.CommandContext(bounded(t), d.Program, append([]string{"archive", "list"}, archive...)...)
		list.Env = d.Env
		if out, _ := list.CombinedOutput(); !regexp.MustCompile(fmt.Sprintf(`(?m)^ *\d+\D+%d\s`, revision)).Match(out) {
			return fmt.Errorf("revision %d is not archived:\n%s", revision, out)
		}
		return nil
	})
}

// archiveKey returns the flags that encrypt and decrypt an archive.
func archiveKey(t *testing.T) (recipient, identity string) {
	key, err := age.GenerateX25519Identity()
	check(t, err)
	return "--archive-recipient=" + key.Recipient().String(), "--initial-restore-flags=--identity=" + writtenFile(t, key.String())
}

func TestLatestWaitsWhileTheArchiveIsInDoubt(t *testing.T) {
	t.Parallel()
	archive := filepath.Join(t.TempDir(), "archive")
	recipient, identity := archiveKey(t)
	all := autoMembers(t, 1, latest)
	d := all[0]
	restartEmpty := func(flags ...string) {
		loseDisks(t, d)
		giveFlags(all, flags...)
		spawnAll(t, d)
	}
	restartEmpty()
	awaitExitWith(t, "needs --archive-url or --backup-dir", d)
	restartEmpty("--archive-url="+archive, recipient)
	awaitReadyz(t, d, "run mkdir -p "+archive)
	check(t, os.Mkdir(archive, 0o700))
	awaitNotice(t, d, "founded an empty cluster")
	putRevision(t, connect(t, "", d), "kept")
	awaitArchiveEnd(t, d, putRevision(t, connect(t, "", d), "kept"), archive)

	restartEmpty()
	awaitReadyz(t, d, "--identity")
	stranger := autoMembers(t, 1, latest, "--archive-url="+archive, identity)[0]
	spawnAll(t, stranger)
	awaitReadyz(t, stranger, "is from a cluster at other addresses")
	stranger.Kill()
	restartEmpty(none)
	testkit.AwaitLog(t, d, "It passed over revision 3")
	awaitArchiveEnd(t, d, putRevision(t, connect(t, "", d), "stray"), archive)
	restartEmpty(latest, identity)
	page := awaitReadyz(t, d, "either of two states")

	settings := regexp.MustCompile(`revision 3 \((\S+) and with (\S+) added to`).FindStringSubmatch(page)
	if settings == nil {
		t.Fatalf("no settings in %s", page)
	}
	restartEmpty(settings[1], identity+" "+settings[2])
	wantKeyNames(t, "kept", d)

	check(t, d.Stop())
	giveFlags(all, latest)
	testkit.Start(t, d)
	awaitFinding(t, "--timeline needs the archive's URL", "--data-dir", d.Dir)
}
