//go:build integration || long

package restore

import (
	"errors"
	"os"
	"slices"
	"syscall"
	"testing"
)

// interrupt runs a restore up to a failure after that many renames, and reports whether it got that far.
func interrupt(t *testing.T, cfg Config, renames int) (_ *target, failed bool) {
	cluster, err := cfg.found(t.Context())
	check(t, err)
	source, size, err := openBackup(cfg.File)
	check(t, err)
	defer func() { check(t, source.Close()) }()
	target, err := newTarget(cfg.DataDir, cfg.WALDir)
	check(t, err)
	check(t, target.open(source))
	facts, err := cfg.stage(t.Context(), source, size, target.stagedDatabase())
	check(t, err)
	_, err = cfg.build(t.Context(), target, cluster, facts)
	check(t, err)
	err = target.commit(func(from, to string) error {
		renames--
		if renames < 0 {
			return syscall.EIO
		}
		return os.Rename(from, to)
	})
	return target, errors.Is(err, syscall.EIO)
}

func TestInterruptedRestoreCanBeRepeated(t *testing.T) {
	for name, layout := range map[string]struct {
		walDir   string
		prepared []string
		renames  int
	}{
		"new directory":         {"", nil, 1},
		"mount point":           {"", []string{"data/lost+found/", "data/member.old/snap/db"}, 1},
		"separate log":          {"logs/wal", nil, 2},
		"log in data directory": {"data", nil, 2},
		"prepared directories":  {"", []string{"data/member/snap/lost+found/", "data/member/wal/"}, 3},
	} {
		for n := range layout.renames {
			t.Run(name, func(t *testing.T) {
				cfg, _ := setUp(t)
				cfg.WALDir = layout.walDir
				create(t, layout.prepared...)
				before := tree(t)
				target, failed := interrupt(t, cfg, n)
				check(t, target.close())
				if !failed || !slices.Equal(before, tree(t)) {
					t.Fatalf("failed at rename %d: %t; files changed from %q to %q", n, failed, before, tree(t))
				}

				target, _ = interrupt(t, cfg, n)
				wantRefusal(t.Context(), t, cfg, "another restore")
				check(t, target.lock.Close()) // as kill -9 does
				wantError(t, CheckFinished(cfg.DataDir), "has not finished")
				wantRestored(t, cfg)
				wantRefusal(t.Context(), t, cfg, "is not empty")
			})
		}
	}
}
