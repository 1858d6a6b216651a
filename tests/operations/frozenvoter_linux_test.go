//go:build integration || long

package operations

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/tests/testkit"
)

func TestRemovalIsRefusedWhileTheQuorumWouldNeedAVoterThatStoresNothing(t *testing.T) {
	t.Parallel()
	c := testkit.Describe(t, testkit.Spec{Size: 3})
	leader, healthy, frozen := c.Members[0], c.Members[1], c.Members[2]
	var disk sync.RWMutex
	frozen.HoldSyncs(func(string) {
		disk.RLock()
		defer disk.RUnlock()
	})
	check(t, c.Start(t.Context()))
	makeLeader(t, "", c, leader)
	id, err := c.ID(bounded(t), healthy)
	check(t, err)
	client := connect(t, "", leader)
	time.Sleep(6 * time.Second) // until then, every change is refused because the connections are new

	disk.Lock()
	thaw := sync.OnceFunc(disk.Unlock)
	defer thaw()
	putRevision(t, client, "not stored")
	if _, err := client.MemberRemove(bounded(t), id); !errors.Is(err, rpctypes.ErrUnhealthy) {
		t.Fatalf("the removal of the healthy follower: got %v, want %v", err, rpctypes.ErrUnhealthy)
	}
	putRevision(t, client, "still served")
	awaitFinding(t, "Live voters: 2 of 3. Further failures tolerated: 0.", "--endpoint", healthy.Client)

	thaw()
	eventually(t, func(context.Context) error { return errOf(client.MemberRemove(bounded(t), id)) })
	putRevision(t, client, "on two voters")
}
