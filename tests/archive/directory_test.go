//go:build long

package archive

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"sluice/tests/testkit"
)

func TestDirectoryIsCreatedUntilItHasHeldTheArchive(t *testing.T) {
	t.Parallel()
	wait := testkit.Wait{Limit: waitTimeout, Attempt: waitTimeout, Pause: 100 * time.Millisecond}
	volume := t.TempDir()
	d := testkit.StartMember(t, "--archive-url="+filepath.Join(volume, "eu", "prod"))
	wait.Metric(t, d, "sluice_archive_bases_total", 1)

	testkit.Check(t, d.Stop())
	testkit.Check(t, os.RemoveAll(filepath.Join(volume, "eu")))
	testkit.Start(t, d)
	wait.Log(t, d, "is the share mounted?", 1)
	if left, err := os.ReadDir(volume); err != nil || len(left) > 0 {
		t.Errorf("the mount point has %v: %v", left, err)
	}

	testkit.Check(t, d.Stop())
	d.Extra = append(d.Extra, "--archive-url="+filepath.Join(volume, "us", "prod"))
	testkit.Start(t, d)
	wait.Metric(t, d, "sluice_archive_bases_total", 1)
}
