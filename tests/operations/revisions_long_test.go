//go:build long

package operations

import (
	"fmt"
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

// Clients keep running through a generated series of restores and forced starts. None may see a revision decrease or
// return with other contents, and the watcher's cache must follow the store.
func TestRevisionNamesOneState(t *testing.T) {
	t.Parallel()
	for seed := *recoverySeed; seed < *recoverySeed+*recoverySeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			s := startSeries(t, seed)
			recoveries := slices.Repeat([]func(){
				func() { s.restoreByCommand(1) }, func() { s.restoreByCommand(3) },
				func() { s.restoreAtStart(1) }, func() { s.restoreAtStart(3) },
				func() { s.force(len(s.copies) - 1) }, func() { s.force(s.rng.IntN(len(s.copies))) },
			}, 2)
			for _, i := range s.rng.Perm(len(recoveries)) {
				s.serveAndFail()
				recoveries[i]()
			}
			s.write()
		})
	}
}
