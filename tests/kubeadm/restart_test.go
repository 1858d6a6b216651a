//go:build long

package kubeadm

import (
	"strings"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// The API server's own watch is on one of the members, so at least one step of the restart drains it.
func TestAPIServerWatchKeepsUpThroughARollingRestart(t *testing.T) {
	// The lag is counted in writes, which a slow machine delays too. A member drains for as long as 140 of them take.
	const lagAllowed = 50
	_, apiServer := need.Kubeadm(t)
	cluster := testkit.StartCluster(t, testkit.Spec{Size: 3})
	tr := startTraffic(t, startAPIServer(t, apiServer, strings.Join(cluster.Endpoints(), ",")))
	tr.awaitProgress()
	tr.takeLag()

	for _, member := range cluster.Members {
		check(t, member.Stop())
		check(t, member.Start(t.Context()))
		tr.awaitProgress()
		lag := tr.takeLag()
		t.Logf("while %s restarted, the watch was up to %d writes behind", member.Name, lag)
		if lag > lagAllowed {
			t.Errorf("the watch fell more than %d writes behind", lagAllowed)
		}
	}
	tr.stop()
	if tr.lists != 1 {
		t.Errorf("the watch needed %d lists, want only the first", tr.lists)
	}
}
