//go:build integration || long

package archive

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// put writes through any member, and returns the revision.
func (w *world) put(key string) (revision int64) {
	w.Helper()
	client := w.connect("", w.cluster.Members...)
	w.eventually(func(ctx context.Context) error {
		got, err := client.Put(ctx, key, "v")
		if err == nil {
			revision = got.Header.Revision
		}
		return err
	})
	return revision
}

// takeBase runs sluice archive base on a member.
func (w *world) takeBase(d *process.Daemon) {
	w.Helper()
	out, err := exec.CommandContext(w.bounded(), testkit.Sluice(w), "archive", "base", "--data-dir", d.Dir).CombinedOutput()
	if err != nil {
		w.Fatalf("%v: %s", err, out)
	}
}

func TestRollingUpgradeLeavesNoGapAndTheReleaseReadsTheResult(t *testing.T) {
	for _, release := range need.Releases(t)[2:] { // those with an archive
		t.Run("", func(t *testing.T) { upgradeWithArchive(newWorld(t), release) })
	}
}

func upgradeWithArchive(w *world, release string) {
	w.cluster = w.newCluster(slices.Repeat([]string{release}, 3),
		"--archive-url="+archiveURL, "--archive-endpoint="+w.s3.Endpoint, w.encrypt())
	w.check(w.cluster.Start(w.Context()))
	w.awaitArchived(1)
	w.awaitArchived(w.put("old"))
	old := w.hashAt(w.connect("", w.cluster.Members[0]), 0)
	for _, d := range w.cluster.Members {
		w.put("before " + d.Name)
		w.check(d.Stop())
		w.put("without " + d.Name)
		d.Program = testkit.Sluice(w)
		w.check(d.Start(w.Context()))
	}
	w.takeBase(w.cluster.Members[0])
	last := w.put("new")
	w.awaitArchived(last)
	w.wantOneSoundRange()
	w.wantRestorable(old)
	w.wantRestorable(w.hashAt(w.connect("", w.cluster.Members[0]), last))

	verify := exec.CommandContext(w.bounded(), release,
		"archive", "verify", archiveURL, "--archive-endpoint="+w.s3.Endpoint, w.identity[0])
	verify.Env = append(os.Environ(), w.s3.Env()...)
	if out, err := verify.CombinedOutput(); err != nil || !strings.Contains(string(out), fmt.Sprint(" to ", last, ",")) {
		w.Errorf("the release cannot verify the archive: %v\n%s", err, out)
	}
}
