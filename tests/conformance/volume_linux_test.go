//go:build integration || long

package conformance

import (
	"fmt"
	"syscall"
	"testing"

	"sluice/tests/testkit/external"
	"sluice/tests/testkit/need"
)

// volume mounts a small memory file system; the test is skipped where that is not allowed.
func volume(t *testing.T, mib int) string {
	t.Helper()
	external.Need(t)
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%dm", mib)); err != nil {
		need.SkipMissing(t, fmt.Errorf("a small volume needs the right to mount: %w", err))
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir
}

// enlarge gives the volume at dir more room.
func enlarge(t *testing.T, dir string) {
	t.Helper()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_REMOUNT, "size=2000m"); err != nil {
		t.Fatal(err)
	}
}
