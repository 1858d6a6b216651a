//go:build integration || long

package testkit_test

import (
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

func TestMembershipChangesReturnOnceASlowMemberHasAppliedThem(t *testing.T) {
	t.Parallel()
	c := testkit.Describe(t, testkit.Spec{Size: 3, Flags: []string{"--strict-reconfig-check=false"}})
	slow, ctx := c.Members[2], wait.Context(t)
	slow.HoldSyncs(func(string) { time.Sleep(100 * time.Millisecond) })
	testkit.Check(t, c.Start(ctx))
	client := testkit.Connect(t, slow)
	wantAll := func(err error) {
		t.Helper()
		testkit.Check(t, err)
		list, err := client.MemberList(ctx, clientv3.WithSerializable())
		if err != nil || len(list.Members) != len(c.Members) {
			t.Fatalf("the slow member lists %v, want %d members: %v", list, len(c.Members), err)
		}
	}
	for range 3 {
		learner, err := c.Announce(ctx, testkit.Sluice(t), true)
		wantAll(err)
		wantAll(c.Remove(ctx, learner))
	}
}
