//go:build long

package operations

import (
	"context"
	"strings"
	"syscall"
	"testing"

	"sluice/bench/process"
	"sluice/internal/condition"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

func TestRollingRestartsAndTransfersAreQuietButLostLeadersAreNot(t *testing.T) {
	t.Parallel()
	release := need.LatestRelease(t)
	c := testkit.StartCluster(t, testkit.Spec{Programs: []string{release, release, release}})
	wantQuiet := func(d *process.Daemon) {
		t.Helper()
		if got := findingsOfKinds(clusterStatus(t, d), condition.Restarts, condition.Elections); got != "" {
			t.Fatal(got)
		}
	}
	for range 4 { // the first round is an upgrade
		for _, d := range c.Members {
			makeLeader(t, "", c, d)
			check(t, d.Stop())
			startAs(t, d, testkit.Sluice(t))
			wantQuiet(d)
		}
	}
	witness, frozen := c.Members[0], c.Members[1]
	for range 3 {
		makeLeader(t, "", c, frozen)
		check(t, frozen.Signal(syscall.SIGSTOP))
		wait.Until(t, func(ctx context.Context) error { return errOf(testkit.Etcdctl(ctx, witness, "put", "k", "v")) })
		check(t, frozen.Signal(syscall.SIGCONT))
		check(t, c.Await(t.Context()))
	}
	wait.For(t, "the finding about elections", func() bool {
		return strings.Contains(findingsOfKinds(clusterStatus(t, witness), condition.Elections), "3 times")
	})
}
