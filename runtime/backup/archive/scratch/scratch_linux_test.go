package scratch

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestFileHasNoNameAndErrorsNameItsDirectory(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	err := With(func(path string) error {
		errWrite := os.WriteFile(path, []byte("secret"), 0o600)
		content, errRead := os.ReadFile(path)
		entries, errList := os.ReadDir(dir)
		err := errors.Join(errWrite, errRead, errList)
		if err != nil || string(content) != "secret" || len(entries) > 0 {
			t.Errorf("the file holds %q and the directory %v: %v", content, entries, err)
		}
		return &fs.PathError{Op: "write", Path: path, Err: syscall.ENOSPC}
	})
	want := "write the temporary database in " + dir + ": no space left on device"
	if !errors.Is(err, syscall.ENOSPC) || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestWithoutProcTheNextCallRemovesOnlyAbandonedFiles(t *testing.T) {
	dir, noProc := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", dir)
	abandoned := filepath.Join(dir, prefix+"1")
	err := errors.Join(os.Mkdir(abandoned, 0o700), os.WriteFile(filepath.Join(abandoned, "db"), nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	err = with(noProc, func(inUse string) error {
		return with(noProc, func(string) error {
			_, err := os.Stat(inUse)
			return err
		})
	})
	left, errList := os.ReadDir(dir)
	if err != nil || errList != nil || len(left) > 0 {
		t.Errorf("got %v and %v, and %v is left", err, errList, left)
	}
}
