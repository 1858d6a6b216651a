package backend

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// FUSE mounts with direct I/O refuse shared mappings.
func TestReadFileNeedsNoSharedMapping(t *testing.T) {
	succeeds := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(t.TempDir(), "unshared.db")
	db, err := Open(Config{Path: path, UnsafeNoFsync: true, MappingBytes: 1 << 16})
	succeeds(err)
	succeeds(db.Close())
	f, err := os.Open(path)
	succeeds(err)
	var mappings []byte
	succeeds(ReadFile(t.Context(), f, func(int) {}, func(Reader, FileInfo) (err error) {
		mappings, err = os.ReadFile("/proc/self/maps")
		return err
	}))
	succeeds(f.Close())
	found := regexp.MustCompile(` r--(.) .*/unshared.db`).FindSubmatch(mappings)
	if found == nil || found[1][0] != 'p' {
		t.Errorf("the mapping is %q", found)
	}
}
