package backup

import (
	"syscall"
	"testing"
	"time"
)

func TestBackupsDoNotPileUpIfTheDirectoryCannotBeSynced(t *testing.T) {
	w := start(t, t.TempDir())
	w.dir.syncDir = func(string) error { return syscall.EIO }
	for range 3 {
		stepWhenDue(t, w)
	}
	if files, n := names(t, w), failures(t, w); len(files) != 1 || n != 3 {
		t.Errorf("%v failures, and the files %q", n, files)
	}
	if w.core.isDue(time.Now().Add(w.cfg.Interval / 2)) {
		t.Error("an early retry would displace the older backups")
	}
}
