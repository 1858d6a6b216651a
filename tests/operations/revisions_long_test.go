//go:build long

package operations

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit"
)

func TestPrintedBumpIsRefusedWhereItHasBeenUsed(t *testing.T) {
	t.Parallel()
	backup, _ := twoBackups(t)
	c := newQuickCluster(t, slices.Repeat([]string{testkit.Sluice(t)}, 3))
	first := c.Members[0]
	flags := restoreAsAdvised(t, sluiceRestore(t), backup, c.Members, newToken)
	check(t, c.Start(t.Context()))
	reached := putRevision(t, connect(t, "", first), "lost")
	c.Kill()
	for _, d := range c.Members {
		check(t, os.Rename(filepath.Join(d.Dir, "member"), filepath.Join(d.Dir, "member.old")))
	}
	out, err := restoreCommand(t, sluiceRestore(t), backup, first, flags...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "member.old") || !printedBump.Match(out) {
		t.Fatalf("the same command again: %v\n%s", err, out)
	}
	restoreCluster(t, sluiceRestore(t), backup, c, newToken, string(printedBump.Find(out)))
	if got := currentRevision(t, connect(t, "", first)); got <= reached {
		t.Errorf("revision %d follows %d", got, reached)
	}
}
