//go:build integration || long

package operations

import (
	"context"
	"testing"

	"sluice/tests/testkit"
)

func TestForgottenForceIsReportedAndUndoesNoWrite(t *testing.T) {
	t.Parallel()
	all := autoMembers(t, 3)
	forced, others := all[0], all[1:]
	spawnAll(t, all...)
	awaitVoters(t, "", all...)
	loseDisks(t, others...)
	forced.Kill()
	giveFlags(all[:1], "--force-new-cluster")
	spawnAll(t, all...)
	awaitVoters(t, "", all...)
	awaitFinding(t, "m1 still has --force-new-cluster", "--endpoint", others[0].Client)

	check(t, forced.Stop())
	client := connect(t, "", others...)
	eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "kept", "v")) })
	testkit.Start(t, forced)
	awaitVoters(t, "", all...)
	wantKeyNames(t, "kept", all...)
	testkit.AwaitLog(t, forced, "ignoring --force-new-cluster")
}
