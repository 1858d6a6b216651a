//go:build integration || long

package wal_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/stages/persist/wal"
	"sluice/stages/persist/wal/fault"
)

func diskOperations() map[string]diskOperation {
	all := map[string]diskOperation{
		"rename":     func(d wal.FS, a, b string) error { return d.Rename(a, b) },
		"remove":     func(d wal.FS, a, _ string) error { return d.Remove(a) },
		"remove all": func(d wal.FS, a, _ string) error { return d.RemoveAll(a) },
		"mkdir":      func(d wal.FS, a, _ string) error { return d.MkdirAll(a, 0o700) },
		"list":       func(d wal.FS, a, _ string) error { _, err := d.List(a); return err },
		"sync dir":   func(d wal.FS, a, _ string) error { return d.SyncDir(a) },
		"lock twice": func(d wal.FS, a, b string) error {
			return withFile(os.O_RDWR, func(f wal.File) error {
				return errors.Join(f.Lock(), withFile(os.O_RDWR, wal.File.Lock)(d, a, b))
			})(d, a, b)
		},
	}
	for mode, flag := range map[string]int{
		"read-only": os.O_RDONLY, "write-only": os.O_WRONLY, "create": os.O_RDWR | os.O_CREATE,
		"exclusive": os.O_RDWR | os.O_CREATE | os.O_EXCL, "truncating": os.O_RDWR | os.O_TRUNC,
	} {
		for name, use := range map[string]func(wal.File) error{
			"read":        func(f wal.File) error { _, err := f.ReadAt(make([]byte, 3), 1); return err },
			"write":       func(f wal.File) error { _, err := f.WriteAt([]byte("new"), 6); return err },
			"truncate":    func(f wal.File) error { return f.Truncate(2) },
			"allocate":    func(f wal.File) error { return f.Allocate(7) },
			"lock":        wal.File.Lock,
			"closed size": func(f wal.File) error { _ = f.Close(); _, err := f.Size(); return err },
		} {
			all[name+", "+mode] = withFile(flag, use)
		}
	}
	return all
}

// Every operation, on every kind of path, has the same error and the same effect on both disks.
func TestFaultDiskBehavesLikeTheRealOne(t *testing.T) {
	paths := []string{"file", "empty", "full", "full/sub", "full/file", "missing", "missing/x", "file/x", "empty/x"}
	root := t.TempDir()
	outcome := func(disk wal.FS, op diskOperation, a, b string) string {
		dir := filepath.Join(root, "case")
		succeed(t, disk.RemoveAll(dir))
		for _, path := range []string{"file", "full/file", "full/sub/file"} {
			writeFile(t, disk, filepath.Join(dir, path), path)
		}
		succeed(t, disk.MkdirAll(filepath.Join(dir, "empty"), 0o700))
		err := op(disk, filepath.Join(dir, a), filepath.Join(dir, b))
		return fmt.Sprint(cause(err), describeTree(t, disk, dir))
	}
	for name, op := range diskOperations() {
		from, to := paths, []string{""}
		if name == "rename" {
			to = paths
		} else if strings.Contains(name, ",") { // an operation on an open file
			from = []string{"file", "empty", "missing", "missing/x", "file/x"}
		}
		for _, a := range from {
			for _, b := range to {
				want, got := outcome(wal.Disk{}, op, a, b), outcome(fault.New(), op, a, b)
				if got != want {
					t.Errorf("%s %s %s:\nfault %s\nreal  %s", name, a, b, got, want)
				}
			}
		}
	}
}
