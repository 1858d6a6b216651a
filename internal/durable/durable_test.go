package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantContent(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s holds %q (%v), want %q", path, got, err, want)
	}
}

func wantMissing(t *testing.T, path string) {
	t.Helper()
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s should not exist: %v", path, err)
	}
}

func TestWriteFileReplacesInsteadOfOverwriting(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte("old"), 0o644))
	must(t, os.Link(path, path+".link"))
	must(t, os.WriteFile(path+".tmp", []byte("left by a crash"), 0o600))
	must(t, WriteFile(path, path+".tmp", []byte("new"), 0o600))
	wantContent(t, path, "new")
	wantContent(t, path+".link", "old")
	wantMissing(t, path+".tmp")
}

func TestWriteFileSetsTheMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	must(t, WriteFile(path, path+".tmp", nil, 0o400))
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o400 {
		t.Errorf("got %v, %v", info, err)
	}
}

func TestFailedWriteKeepsTheOldFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte("old"), 0o600))
	readOnly, err := os.OpenFile(path+".tmp", os.O_RDONLY|os.O_CREATE, 0o600)
	must(t, err)
	if Replace(path, readOnly, []byte("new")) == nil {
		t.Error("the write succeeded")
	}
	wantContent(t, path, "old")
	wantMissing(t, path+".tmp")
}

func TestMakeDirListsWhatItCreated(t *testing.T) {
	for _, create := range []func(string, fs.FileMode) ([]string, error){MakeDir, MakeDirUnsynced} {
		dir := filepath.Join(t.TempDir(), "a", "b")
		for _, want := range [][]string{{filepath.Dir(dir), dir}, nil} {
			if created, err := create(dir+"/", 0o700); err != nil || !slices.Equal(created, want) {
				t.Errorf("created %q (%v), want %q", created, err, want)
			}
		}
	}
}

func TestMakeDirRefusesFilesAndDanglingLinks(t *testing.T) {
	dir := t.TempDir()
	file, link, target := filepath.Join(dir, "file"), filepath.Join(dir, "link"), filepath.Join(dir, "target")
	must(t, os.WriteFile(file, nil, 0o600))
	must(t, os.Symlink(target, link))
	if _, err := MakeDir(file, 0o700); !errors.Is(err, syscall.ENOTDIR) {
		t.Errorf("a file: %v", err)
	}
	if _, err := MakeDir(filepath.Join(link, "a"), 0o700); err == nil || !strings.Contains(err.Error(), "is a link to") {
		t.Errorf("a dangling link: %v", err)
	}
	wantMissing(t, target)
}
