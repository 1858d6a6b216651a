//go:build integration || long

package operations

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"sluice/internal/condition"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

func TestCrashesOfAllMembersAreReportedUntilAnOrderlyRestart(t *testing.T) {
	t.Parallel()
	c := testkit.StartCluster(t, testkit.Spec{Size: 3})
	awaitLoops := func(want int) {
		t.Helper()
		wait.Until(t, func(context.Context) error {
			s := clusterStatus(t, c.Members[0])
			got := findingsOfKinds(s, condition.Restarts)
			if s.Calls == nil || strings.Count(s.Calls.Text, " started ") != 3 || strings.Count(got, "after a crash") != want {
				return fmt.Errorf("want 3 starts and %d crash loops, got %v and %q", want, s.Calls, got)
			}
			return nil
		})
	}
	for _, loops := range []int{0, 0, 3} {
		for _, d := range c.Members {
			d.Kill()
		}
		check(t, c.Start(t.Context()))
		awaitLoops(loops)
	}
	check(t, c.Members[1].Stop())
	testkit.Start(t, c.Members[1])
	awaitLoops(2)
}

func TestCrashesThatAReleaseCountedSurviveTheUpgrade(t *testing.T) {
	t.Parallel()
	for _, release := range need.Releases(t)[9:] { // those with the file
		d := testkit.Member(t, release)
		for range 3 {
			testkit.Start(t, d)
			d.Kill()
		}
		startAs(t, d, testkit.Sluice(t))
		wait.For(t, "the finding about the crashes", func() bool {
			return strings.Contains(findingsOfKinds(clusterStatus(t, d), condition.Restarts), "after a crash")
		})
	}
}
