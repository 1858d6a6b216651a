//go:build long

package operations

import (
	"context"
	"net/http"
	"os"
	"testing"
	"time"

	"sluice/tests/testkit/s3dir"
)

func TestFounderThatSeesAnOutdatedArchiveIsReported(t *testing.T) {
	t.Parallel()
	all, _, archive := startOnS3(t, 3)
	var outdated string
	eventually(t, func(context.Context) error { // an idle record may be replaced meanwhile
		outdated = t.TempDir()
		return os.CopyFS(outdated, os.DirFS(archive))
	})
	mirror := s3dir.Start(t, outdated)
	mirror.Set(s3dir.Faults{Deny: http.MethodPut}) // or the founder would update it after winning an election
	restartAdding(t, all[0], mirror.Flags()...)
	putArchived(t, all[1], archive, "k1")
	awaitFinding(t, unrestorable+": m1 would restore it, but does not see", "--data-dir", all[2].Dir)

	restartAdding(t, all[0], s3dir.Start(t, archive).Flags()...)
	awaitNotice(t, all[2], "founded an empty cluster")
	loseAndReturn(t, all)
	wantKeyNames(t, "k0 k1", all...)
}

func TestRestoreBesideASlowStoreRaisesTheRevision(t *testing.T) {
	t.Parallel()
	all, s3, archive := startOnS3(t, 1)
	snapshot := saveSnapshot(t, connect(t, "", all[0]))
	var seen int64
	for range 2 {
		loseAndReturn(t, all)
		seen = putArchived(t, all[0], archive, "k1")
	}
	s3.Set(s3dir.Faults{Delay: 2 * time.Second})
	giveFlags(all, "--initial-restore="+snapshot)
	loseAndReturn(t, all)
	if got := putRevision(t, connect(t, "", all[0]), "k2"); got <= seen {
		t.Errorf("the revision has fallen from %d to %d", seen, got)
	}
}
