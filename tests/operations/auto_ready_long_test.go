//go:build long

package operations

import (
	"net/http"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestRestartedLearnerSaysThatItWaitsForItsPromotion(t *testing.T) {
	t.Parallel()
	all := autoMembers(t, 4)
	voters, learner := all[:3], all[3]
	listFirst(all, 3, voters...)
	giveFlags(all[3:], "--learner-role=replica")
	spawnAll(t, voters...)
	awaitVoters(t, "", voters...)
	testkit.Start(t, learner) // a replica is ready without a vote
	check(t, learner.Stop())
	check(t, voters[2].Stop()) // a promotion would now raise the quorum to all live voters

	metrics := "http://" + need.Address(t)
	giveFlags(all[3:], "--learner-role=voter", "--listen-metrics-urls="+metrics)
	spawnAll(t, learner)
	const why = "waits for the leader to promote it"
	awaitFinding(t, why, "--data-dir", learner.Dir)
	for _, port := range []string{learner.Client, metrics} {
		awaitFencePage(t, port+"/livez", "", http.StatusOK, "ok")
		awaitFencePage(t, port+"/readyz", "", http.StatusServiceUnavailable, why)
		awaitFencePage(t, port+"/health", "", http.StatusServiceUnavailable, why)
	}
	spawnAll(t, voters[2])
	awaitVoters(t, "", all...)
}
