//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit"
)

func TestSourceOfOneRestoreIsReportedUntilLatestIsBack(t *testing.T) {
	t.Parallel()
	all, archive := startLatest(t, 3)
	founder, usual := all[0], all[0].Extra
	giveFlags(all[:1], "--initial-restore="+archive,
		"--initial-restore-flags=--timeline="+filepath.Base(timelinesIn(t, archive)[0]))
	loseAndReturn(t, all)
	awaitFinding(t, unrestorable+": m1 still has the --initial-restore of an earlier restore", "--data-dir", all[2].Dir)
	putArchived(t, founder, archive, "k1")

	check(t, founder.Stop())
	founder.Extra = usual
	testkit.Start(t, founder)
	awaitNotice(t, all[2], "It lacks any later writes")
	loseAndReturn(t, all)
	wantKeyNames(t, "k0 k1", all...)
}

func TestMissingKeyIsAskedForWithoutARestart(t *testing.T) {
	t.Parallel()
	recipient, identity := archiveKey(t)
	file := identity[strings.LastIndex(identity, "=")+1:]
	check(t, os.Rename(file, file+".away"))
	all, _ := startLatest(t, 1, recipient, identity)
	loseDisks(t, all...)
	spawnAll(t, all...)
	if page := awaitReadyz(t, all[0], "Put it into "+file); strings.Contains(page, "--timeline") {
		t.Errorf("the advice pins a timeline: %s", page)
	}
	check(t, os.Rename(file+".away", file))
	awaitVoters(t, "", all...)
	wantKeyNames(t, "k0", all...)
}

func TestWebPageInPlaceOfTheStoreFoundsNoEmptyCluster(t *testing.T) {
	t.Parallel()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<html><body>Down for maintenance</body></html>")
	}))
	defer proxy.Close()
	d := autoMembers(t, 1, latest, "--archive-url=s3://backups/cluster", "--archive-endpoint="+proxy.URL)[0]
	d.Env = []string{"AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret"}
	spawnAll(t, d)
	awaitReadyz(t, d, "the response is not a bucket's listing")
}

func TestRoutineCommandsAndPruningGoOnAfterEachReturn(t *testing.T) {
	t.Parallel()
	all, archive := startLatest(t, 3, scrubContinuously)
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	for i, dir := range dirs {
		giveFlags(all[i:i+1], "--backup-dir="+dir, "--backup-interval=200ms", "--backup-keep=2")
	}
	for loss := range 3 {
		var earlier []string
		for _, dir := range dirs {
			earlier = append(earlier, backupsIn(t, dir, "")...)
		}
		loseAndReturn(t, all)
		putArchived(t, all[0], archive, "k0") // the first base has this one, and the log the next
		key := fmt.Sprint("k", loss+1)
		revision := putArchived(t, all[0], archive, key)
		for want, args := range map[string][]string{
			fmt.Sprint(" to ", revision, ","): {"archive", "verify", archive, "--max-age=10m"},
			fmt.Sprint("revision ", revision): {"restore", archive, "--data-dir", filepath.Join(t.TempDir(), "drill")},
			key:                               {"history", key, "--from", archive},
		} {
			out, err := exec.CommandContext(bounded(t), all[0].Program, args...).CombinedOutput()
			if err != nil || !strings.Contains(string(out), want) {
				t.Fatalf("after loss %d, sluice %s lacks %q: %v\n%s", loss+1, args, want, err, out)
			}
			if loss > 0 && !strings.Contains(string(out), "Using the newest of") {
				t.Errorf("sluice %s does not say which timeline it has chosen:\n%s", args, out)
			}
		}
		for _, dir := range dirs {
			awaitBackup(t, dir, revision)
		}
		eventually(t, func(context.Context) error {
			for _, path := range earlier {
				if _, err := os.Stat(path); err == nil {
					return errors.New(path + " has not expired")
				}
			}
			return nil
		})
		awaitNotice(t, all[1], "restored the cluster")
	}
}

func TestOutdatedSurvivorIsComparedWithTheArchive(t *testing.T) {
	t.Parallel()
	for _, forces := range []bool{false, true} {
		t.Run(fmt.Sprint("forces=", forces), func(t *testing.T) {
			t.Parallel()
			all, archive := startLatest(t, 3)
			survivor := all[2]
			wantKeyNames(t, "k0", survivor)
			check(t, survivor.Stop())
			revision := putArchived(t, all[0], archive, "k1")
			loseDisks(t, all[:2]...)
			spawnAll(t, all...)
			for _, d := range all[:2] {
				page := awaitReadyz(t, d, fmt.Sprint("but the newest saved state is revision ", revision))
				if strings.Contains(page, "use --force-new-cluster") {
					t.Errorf("%s advises to force: %s", d.Name, page)
				}
			}
			if !forces {
				loseDisks(t, survivor)
				spawnAll(t, survivor)
				awaitVoters(t, "", all...)
				wantKeyNames(t, "k0 k1", all...)
				return
			}
			check(t, survivor.Stop())
			giveFlags(all[2:], "--force-new-cluster")
			spawnAll(t, survivor)
			testkit.AwaitLog(t, survivor, fmt.Sprint("It passed over revision ", revision))
		})
	}
}
