package store

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tryAll returns the error of each operation.
func tryAll(t *testing.T, s Store) map[string]error {
	errs := map[string]error{"put": s.Put(t.Context(), "h/x", []byte("x"))}
	_, errs["get"] = s.Get(t.Context(), "h/x")
	_, errs["list"] = s.List(t.Context(), "h", Span{})
	errs["delete"] = s.Delete(t.Context(), "h/x")
	return errs
}

func TestMissingDirectoryFailsEveryOperation(t *testing.T) {
	root := filepath.Join(t.TempDir(), "prod")
	for operation, err := range tryAll(t, directory(root)) {
		if !Permanent(err) || errors.Is(err, ErrNotFound) || !strings.Contains(err.Error(), "is the share mounted?") {
			t.Errorf("%s gives %v", operation, err)
		}
	}
	if _, err := os.Stat(root); err == nil {
		t.Error("the directory was created")
	}
}

func TestCreateMakesAllLevelsOnAnEmptyVolume(t *testing.T) {
	root := filepath.Join(t.TempDir(), "eu", "prod")
	must(t, Create(Location{URL: root + "/"}))
	must(t, directory(root).Put(t.Context(), "h/x", nil))
}

func TestSameFileSystem(t *testing.T) {
	dir := t.TempDir()
	for other, want := range map[string]bool{filepath.Dir(dir): true, os.DevNull: false, dir + "/a/b": true} {
		if got := SameFileSystem(other, dir); got != want {
			t.Errorf("%s gives %v", other, got)
		}
	}
}
