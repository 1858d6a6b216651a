//go:build long

package browser

import (
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

// The page shows the redundancy of a mixed cluster, and does not guess the state of a member that runs etcd.
func TestPageShowsRedundancyAndMemberStates(t *testing.T) {
	if _, err := browser(); err != nil {
		need.SkipMissing(t, err)
	}
	c := cluster(t, func(c *process.Cluster) {
		c.Members[0].Extra = []string{"--backup-dir=" + t.TempDir(), "--backup-interval=1s"}
		c.Members[1].Extra = []string{"--scrub-interval=0"}
		c.Members[2].Program = need.Oracle(t).Etcd
	})
	b := open(t, c.Members[0].Client+"/pipeline")
	await := func(selector, pattern string) {
		t.Helper()
		awaitText(t, b, selector, pattern)
	}
	await("#health", `up to 1 more failure\s+3 of 3 voters live, 1 in an unknown state`)
	await("#health [data-name=m1]", `(voter|leader)\s+healthy\s+[\d.]+ (s|min)\s.*\d+ s ago$`)
	await("#health [data-name=m2]", `(voter|leader)\s+healthy\s.*\soff$`)
	await("#health [data-name=m3]", `etcd-3.7.4\s+(voter|leader)\s+unknown\s+unknown\s+unknown`)
	b.as(t, look{"pipeline-mixed-phone", 390, 844, true, "dark"})

	c.Members[2].Kill()
	await("#health-title", `tolerates no failure`)
	await("#health [data-name=m3]", `unreachable`)
	await("#findings", `m3 is not connected: connection refused[^]*One more failure`)
	b.as(t, look{"pipeline-degraded", 1440, 1000, false, "light"})
	for _, fault := range b.faults() {
		t.Error(fault)
	}
}
