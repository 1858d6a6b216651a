//go:build integration || long

package operations

import (
	"net/http"
	"testing"

	"sluice/tests/testkit"
)

func TestEmptiedMajorityWaitsAndSaysWhy(t *testing.T) {
	t.Parallel()
	all := autoMembers(t, 3)
	audit := withAuditLog(t, all[2], "admin")
	spawnAll(t, all...)
	awaitVoters(t, "", all...)
	putRevision(t, connect(t, "", all[2]), "kept")
	loseDisks(t, all[:2]...)
	check(t, all[2].Stop())

	spawnAll(t, all[:2]...)
	why := "waits for a response from m3 (" + all[2].Peer + ")"
	awaitFencePage(t, all[0].Client+"/readyz?verbose", "", http.StatusServiceUnavailable, why)
	awaitFencePage(t, all[0].Client+"/livez", "", http.StatusOK, "ok")
	awaitFencePage(t, all[0].Client+"/v3/kv/put", `{"key":"aw=="}`, http.StatusServiceUnavailable, why)
	testkit.AwaitLog(t, all[0], why)
	awaitFinding(t, why, "--data-dir", all[0].Dir)
	awaitFinding(t, why, "--endpoint", all[1].Client)

	spawnAll(t, all[2])
	awaitReadyz(t, all[0], "--force-new-cluster")
	awaitFinding(t, "m1 is not connected: it has no data", "--data-dir", all[2].Dir)
	all[2].Kill()
	giveFlags(all[2:], "--force-new-cluster")
	spawnAll(t, all[2])
	awaitVoters(t, "", all...)
	wantKeyNames(t, "kept", all...)
	audit.want(t, `(?s)"via":"automatic","method":"add_learner","member":"\w+".*"method":"promote_learner"`)
}
