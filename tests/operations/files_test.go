//go:build integration || long

package operations

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/internal/datadir"
	"sluice/tests/testkit"
)

// movedAside matches what the runbooks, the doctor's commands and a file system leave in a data directory.
var movedAside = regexp.MustCompile(`\.(damaged|old|replaced|copy|removed)(-\d+)?$|^lost\+found$`)

// wantOnlyKnownFiles fails on a file in a member's directories that has no row in package datadir.
func wantOnlyKnownFiles(t *testing.T, members []*process.Daemon) {
	for _, d := range members {
		var logDir string
		for i, flag := range d.Extra {
			if dir, ok := strings.CutPrefix(flag, "--wal-dir="); ok {
				logDir = dir
			} else if flag == "--wal-dir" {
				logDir = d.Extra[i+1]
			}
		}
		for _, dir := range []datadir.Dir{datadir.Top, datadir.Member, datadir.Snap, datadir.Log} {
			path := filepath.Join(d.Dir, string(dir))
			if dir == datadir.Log {
				path = cmp.Or(logDir, path)
			}
			entries, _ := os.ReadDir(path) // a test may have removed it
			for _, e := range entries {
				name := e.Name()
				if !datadir.Known(dir, name) && !movedAside.MatchString(name) && filepath.Join(path, name) != logDir {
					t.Errorf("%s has no row in internal/datadir", filepath.Join(path, name))
				}
			}
		}
	}
}

func TestDamagedRetiredMarkStopsTheStart(t *testing.T) {
	t.Parallel()
	d := startCluster(t, testkit.Sluice(t)).Members[0]
	putRevision(t, connect(t, "", d), "kept")
	check(t, d.Stop())
	mark := filepath.Join(d.Dir, string(datadir.Snap), datadir.Retired)
	for _, content := range []string{"", `{"member":12`, "{}"} {
		check(t, os.WriteFile(mark, []byte(content), 0o600))
		spawnAll(t, d)
		wantExitCode(t, d, 1, "Only if no newer data is left anywhere, delete "+mark)
	}
	if report := examine(t, d, 1, "may be out of date"); strings.Contains(report, "Survivor rank") {
		t.Errorf("the doctor ranks it:\n%s", report)
	}
	check(t, os.Remove(mark))
	testkit.Start(t, d)
	wantKeyNames(t, "kept", d)
}
