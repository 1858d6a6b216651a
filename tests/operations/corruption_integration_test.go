//go:build integration || long

package operations

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// corruptCluster returns three members, of which the last is stopped and has a changed value at revision 2.
func corruptCluster(t *testing.T) (*process.Cluster, *process.Daemon) {
	t.Helper()
	program := testkit.Sluice(t)
	c := startCluster(t, program, program, program)
	d := c.Members[2]
	check(t, errOf(connect(t, "", d).Put(bounded(t), "k", "original value")))
	expectKeyState(t, c, keyState(t, d))
	check(t, d.Stop())
	voidSum(t, d)
	path := filepath.Join(d.Dir, "member/snap/db")
	db, err := os.ReadFile(path)
	check(t, err)
	check(t, os.WriteFile(path, bytes.ReplaceAll(db, []byte("original value"), []byte("modified value")), 0o600))
	return c, d
}

func TestChangedValueWithoutAStoredSumIsFoundAtTheStart(t *testing.T) {
	t.Parallel()
	_, corrupt := corruptCluster(t)
	check(t, corrupt.Spawn())
	awaitFencedProbe(t, corrupt)
}
