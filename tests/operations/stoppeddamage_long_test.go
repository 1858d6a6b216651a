//go:build long

package operations

import (
	"context"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
)

// No majority can decide, so this follows the manual's way out.
func TestSoundMemberServesAndOutlastsTwoWithAMismatch(t *testing.T) {
	t.Parallel()
	c, _ := startWithAmount(t, "--strict-reconfig-check=true")
	sound, damaged := c.Members[0], c.Members[1:]
	eventually(t, func(ctx context.Context) error { return errOf(connect(t, "", damaged[0]).Get(ctx, "account")) })
	check(t, damaged[0].Stop())
	for _, d := range damaged {
		replaceInFile(t, databaseOf(d), soundAmount, "amount=00"+d.Name)
		check(t, d.Spawn())
		awaitFencedProbe(t, d)
	}
	c.awaitLog(sound, "scrub found a mismatch", 1)
	awaitWrite(t, sound)
	for _, d := range damaged {
		awaitFencedProbe(t, d)
	}

	c.Kill()
	addFlags("--force-new-cluster", sound)
	testkit.Start(t, sound)
	check(t, readAmount(bounded(t), t, connect(t, "", sound)))
	wantNoSumMismatch(t, sound)
}

func TestDamagedValueThatWasCompactedAwayIsNotReported(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t, "--scrub-interval=0")
	client := connect(t, "", d)
	check(t, errOf(client.Put(bounded(t), "account", soundAmount)))
	scrubReplace(t, d, soundAmount, damagedAmount)
	check(t, errOf(client.Compact(bounded(t), putRevision(t, client, "account"), clientv3.WithCompactPhysical())))
	check(t, d.Stop())
	testkit.Start(t, d)
	wantNoSumMismatch(t, d)
}
