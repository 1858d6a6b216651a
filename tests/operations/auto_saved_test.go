//go:build long

package operations

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/s3"
	"sluice/tests/testkit/s3dir"
)

// awaitChoices waits until an empty member shows reason and both ways to go on. It must not serve meanwhile.
func awaitChoices(t *testing.T, d *process.Daemon, reason string) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		_, page, err := fetch(ctx, d.Client+"/readyz?verbose", nil)
		if strings.HasSuffix(page, "\nok\n") {
			t.Fatalf("%s has founded an empty cluster", d.Name)
		}
		if !strings.Contains(page, reason) || !strings.Contains(page, latest) || !strings.Contains(page, none) {
			return fmt.Errorf("/readyz of %s lacks %q or the choices: %q, %v", d.Name, reason, page, err)
		}
		return nil
	})
}

func TestEmptyMembersWaitBesideTheirSavedState(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		size  int
		place string // of the last member only
	}{
		"archive":           {1, "--archive-url="},
		"backups":           {1, "--backup-dir="},
		"archive of a peer": {3, "--archive-url="},
		"backups of a peer": {3, "--backup-dir="},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "new") // a first start needs no directory
			all := autoMembers(t, row.size)
			founder, holder := all[0], all[row.size-1]
			giveFlags(all[row.size-1:], row.place+dir, "--backup-interval=200ms")
			spawnAll(t, all...)
			awaitVoters(t, "", all...)
			if revision := putRevision(t, connect(t, "", holder), "kept"); row.place == "--backup-dir=" {
				awaitBackup(t, dir, revision)
			} else {
				awaitArchiveEnd(t, holder, revision, dir)
			}
			loseDisks(t, all...)
			spawnAll(t, all...)
			for _, d := range all {
				awaitChoices(t, d, "revision 2 ")
			}

			founder.Kill()
			usual := founder.Extra
			giveFlags(all[:1], none)
			spawnAll(t, founder)
			awaitVoters(t, "", all...)
			wantKeyNames(t, "", all...)
			if row.size > 1 {
				return
			}
			awaitFinding(t, "m1 still has "+none, "--data-dir", founder.Dir)
			loseDisks(t, founder)
			founder.Extra = usual
			spawnAll(t, founder)
			awaitChoices(t, founder, "revision 2 ")
			check(t, os.Rename(dir, dir+".away"))
			awaitNotice(t, founder, "founded an empty cluster")
		})
	}
}

func TestEmptyMembersWaitUntilTheirStoreResponds(t *testing.T) {
	t.Parallel()
	server := s3dir.Start(t, t.TempDir())
	server.Set(s3dir.Faults{Delay: time.Hour})
	all := autoMembers(t, 2)
	all[1].Extra, all[1].Env = slices.Concat(all[1].Extra, server.Flags()), s3dir.Env()
	spawnAll(t, all...)
	awaitChoices(t, all[0], "m2 has not listed its archive")
}

func TestEmptyMemberWaitsWhileItsStoreIsUnreachable(t *testing.T) {
	t.Parallel()
	server := need.S3(t)
	d := autoMembers(t, 1, "--archive-url=s3://"+s3.Bucket+"/cluster", "--archive-endpoint="+server.Endpoint)[0]
	d.Env = server.Env()
	server.Kill()
	spawnAll(t, d)
	awaitChoices(t, d, "m1 cannot list its archive")
	check(t, server.Start(t.Context()))
	awaitNotice(t, d, "founded an empty cluster")
}

func TestUnusableArchiveSettingFoundsNoEmptyCluster(t *testing.T) {
	t.Parallel()
	d := autoMembers(t, 1, "--archive-url="+t.TempDir())[0]
	d.Env = []string{"ETCD_ARCHIVE_KEEP=soon"}
	wantRefusedStart(t, d, "ETCD_ARCHIVE_KEEP is unusable")
	giveFlags([]*process.Daemon{d}, none)
	testkit.Start(t, d)
}
