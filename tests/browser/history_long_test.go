//go:build long

package browser

import (
	"context"
	"slices"
	"syscall"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// The page's own member leads, and is frozen while the others elect a leader.
func TestFrozenMemberIsDimmedAndItsChartDatesTheElection(t *testing.T) {
	needBrowser(t)
	c := cluster(t, nil)
	load(t, c)
	leader, err := c.Leader(t.Context())
	testkit.Check(t, err)
	b := open(t, leader.Client+"/pipeline")
	mustAwait(t, b, `timeline.live.length > 2`)
	testkit.Check(t, leader.Signal(syscall.SIGSTOP))
	mustAwait(t, b, `byID("main").dataset.figures === "old" && /still pending/.test(byID("findings").innerText)`)
	awaitText(t, b, "#cluster", `leader unknown`)
	others := &process.Cluster{Members: slices.DeleteFunc(slices.Clone(c.Members),
		func(d *process.Daemon) bool { return d == leader })}
	testkit.Wait{Limit: waitTimeout, Attempt: time.Second}.Until(t, func(ctx context.Context) error {
		_, err := others.Leader(ctx)
		return err
	})
	time.Sleep(8 * time.Second)
	resumed := time.Now()
	testkit.Check(t, leader.Signal(syscall.SIGCONT))
	const election = `past.history.events.find((e) => /had stopped or was cut off/.test(e.text))`
	mustAwait(t, b, `Boolean(`+election+`) && document.querySelector("#chart .band[data-kind=gap]") !== null`)
	if at := eval[int64](t, b, `Date.parse(`+election+`.at)`); resumed.Sub(time.UnixMilli(at)) < 4*time.Second {
		t.Errorf("the election is dated %v, and the member resumed at %v", time.UnixMilli(at), resumed)
	}
}
