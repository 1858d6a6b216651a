//go:build long

package operations

import (
	"os"
	"testing"

	"sluice/tests/testkit"
)

func TestReturningVolumesEndTheSecondCluster(t *testing.T) {
	t.Parallel()
	sluice := testkit.Sluice(t)
	c := startCluster(t, sluice, sluice, sluice)
	unmounted, survivor := c.Members[:2], c.Members[2]
	putRevision(t, connect(t, "", survivor), "k-old")
	c.Kill()
	for _, d := range unmounted {
		check(t, os.Rename(d.Dir, d.Dir+".volume"))
	}
	startTogether(t, unmounted...)
	wantFailedStart(t, survivor, "two clusters have the same ID")

	emptyDisks(t, unmounted...)
	for _, d := range unmounted {
		check(t, os.Rename(d.Dir+".volume", d.Dir))
	}
	check(t, c.Start(t.Context()))
	wantKeyNames(t, "k-old", c.Members...)
	awaitRivalReport(t, survivor, false)
}
