//go:build integration || long

package operations

import (
	"context"
	"errors"
	"sync"
	"testing"

	"sluice/tests/testkit"
)

// The calls through a leader with a stalled disk succeed, so they cannot reveal the stall.
func TestLastingStallIsReportedAndMovesTheLeadershipAlthoughNoCallWaits(t *testing.T) {
	t.Parallel()
	c := testkit.Describe(t, testkit.Spec{Size: 3, Flags: []string{"--disk-stall-max=5s"}})
	stalled, other := c.Members[0], c.Members[1]
	var disk sync.RWMutex
	stalled.HoldSyncs(func(string) {
		disk.RLock()
		defer disk.RUnlock()
	})
	check(t, c.Start(t.Context()))
	makeLeader(t, "", c, stalled)
	client := connect(t, "", stalled)

	disk.Lock()
	thaw := sync.OnceFunc(disk.Unlock)
	defer thaw()
	putRevision(t, client, "acknowledged in the stall")
	patiently.Metric(t, stalled, "sluice_raft_unsynced_bytes", 1)

	testkit.AwaitLog(t, stalled, "a write to the log is stalled")
	awaitReadyz(t, stalled, "a WAL write is stalled")
	awaitFinding(t, stalled.Name+": a WAL write is stalled", "--endpoint", other.Client)
	eventually(t, func(ctx context.Context) error {
		if leader, err := c.Leader(ctx); err != nil || leader == stalled {
			return errors.Join(err, errors.New("no other member leads"))
		}
		return nil
	})
	putRevision(t, connect(t, "", other), "under the new leader")

	thaw()
	testkit.AwaitLog(t, stalled, "the stalled write to the log has ended")
	check(t, c.Await(bounded(t)))
	testkit.SameHashes(bounded(t), t, c.Members...)
}
