package durable

import (
	"errors"
	"io/fs"
	"testing"
)

func TestDirectoryThatCannotBeSyncedIsNoFailure(t *testing.T) {
	if err := SyncDir("/proc"); err != nil { // it responds with EINVAL, as some shares do
		t.Error(err)
	}
	if err := SyncDir(t.TempDir() + "/missing"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing directory gives %v", err)
	}
}
