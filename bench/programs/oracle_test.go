package programs

import (
	"os"
	"path/filepath"
	"testing"
)

// A folder that has all programs is only read: nothing is written to it, not even a lock.
func TestProvideOnlyReads(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "here"), nil, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Provide(dir, "oracle", map[string]string{"here": "no/such/package"}); err != nil {
		t.Error(err)
	}
	list, err := os.ReadDir(dir)
	if err != nil || len(list) != 1 {
		t.Errorf("the folder has %v, %v", list, err)
	}
}
