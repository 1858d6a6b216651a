//go:build integration || long

package operations

import (
	"testing"

	"sluice/tests/testkit"
)

func TestMembersThatWereFirstStartedAloneReportEachOther(t *testing.T) {
	t.Parallel()
	all := autoMembers(t, 2)
	giveFlags(all[1:], "--initial-cluster-state=new")
	for _, d := range all {
		listFirst(all, 0, d)
		testkit.Start(t, d)
		check(t, d.Stop())
	}
	listFirst(all, 2, all...)
	spawnAll(t, all...)
	for _, d := range all {
		awaitFinding(t, "but belongs to another cluster", "--data-dir", d.Dir)
		awaitMetric(t, d, `sluice_condition{kind="other-cluster",runbook="an-endpoint-fails-or-belongs-to-another-cluster"}`, 2)
	}
}
