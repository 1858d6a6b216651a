package durable

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// recordSyncs lists each sync below root with what it makes durable: a file's content or a directory's names. The
// n-th sync fails if n is failing.
func recordSyncs(t *testing.T, root string, failing int) *[]string {
	var syncs []string
	original := fsync
	t.Cleanup(func() { fsync = original })
	fsync = func(f *os.File) error {
		content, err := os.ReadFile(f.Name())
		if errors.Is(err, syscall.EISDIR) {
			var names []string
			names, err = f.Readdirnames(0)
			content = []byte(strings.Join(slices.Sorted(slices.Values(names)), " "))
		}
		must(t, err)
		syncs = append(syncs, fmt.Sprintf(".%s: %s", strings.TrimPrefix(f.Name(), root), content))
		if len(syncs) == failing {
			return syscall.EIO
		}
		return original(f)
	}
	return &syncs
}

func wantSyncs(t *testing.T, got *[]string, want ...string) {
	t.Helper()
	if !slices.Equal(*got, want) {
		t.Errorf("the syncs are %q, want %q", *got, want)
	}
}

func TestFileIsSyncedBeforeItsRenameAndTheDirectoryAfterIt(t *testing.T) {
	dir := t.TempDir()
	syncs := recordSyncs(t, dir, 0)
	must(t, WriteFile(filepath.Join(dir, "file"), filepath.Join(dir, "temporary"), []byte("new"), 0o600))
	wantSyncs(t, syncs, "./temporary: new", ".: file")
}

func TestFailedSyncIsReportedAndPublishesNoUnsyncedFile(t *testing.T) {
	for failing, want := range map[int]string{1: "old", 2: "new"} {
		t.Run(want, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "file")
			must(t, os.WriteFile(path, []byte("old"), 0o600))
			recordSyncs(t, dir, failing)
			if err := WriteFile(path, path+".new", []byte("new"), 0o600); !errors.Is(err, syscall.EIO) {
				t.Errorf("got %v, want the error of the sync", err)
			}
			wantContent(t, path, want)
			wantMissing(t, path+".new")
		})
	}
}

func TestEachNewDirectoryIsSyncedInItsParent(t *testing.T) {
	dir := t.TempDir()
	syncs := recordSyncs(t, dir, 0)
	_, err := MakeDir(filepath.Join(dir, "a", "b"), 0o700)
	must(t, err)
	_, err = MakeDirUnsynced(filepath.Join(dir, "c"), 0o700)
	must(t, err)
	wantSyncs(t, syncs, ".: a", "./a: b")
}
