package clients

import (
	"context"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/internal/testkit"
	"sluice/internal/testkit/wait"
	"sluice/runtime/longtest"
)

// putOnEveryEndpoint makes enough puts for the client to use each endpoint several times.
func putOnEveryEndpoint(ctx context.Context, c *clientv3.Client) error {
	for i := range 30 {
		_, err := c.Put(ctx, "key", strconv.Itoa(i))
		if err != nil {
			return err
		}
	}
	return nil
}

func TestRemovedMemberSendsGoClientToTheOthers(t *testing.T) {
	longtest.Only(t)
	cluster := testkit.StartCluster(t, testkit.Spec{Size: 3, Flags: []string{calmElections}})
	members := leaderFirst(t, cluster)
	all := connect(t, access{endpoints: addresses(members...)})
	admin := connect(t, access{endpoints: addresses(members[0])})
	testkit.Check(t, putOnEveryEndpoint(wait.Context(t), all))
	id, err := cluster.ID(wait.Context(t), members[1])
	testkit.Check(t, err)
	patiently.Until(t, func(ctx context.Context) error { // a young cluster refuses the removal
		_, err := admin.MemberRemove(ctx, id)
		return err
	})
	testkit.AwaitLog(t, members[1], "data-dir used by this member must be removed")
	testkit.Check(t, putOnEveryEndpoint(wait.Context(t), all))
}

func TestCutOffMemberSendsGoClientToTheOthersAndKeepsPinnedOnes(t *testing.T) {
	longtest.Only(t)
	cluster := testkit.StartCluster(t, testkit.Spec{Size: 3, Links: true})
	members := leaderFirst(t, cluster)
	all := connect(t, access{endpoints: addresses(members...)})
	pinned := connect(t, access{endpoints: addresses(members[1])})
	testkit.Check(t, putOnEveryEndpoint(wait.Context(t), all))
	events := pinned.Watch(t.Context(), "pinned", clientv3.WithCreatedNotify())
	<-events

	cluster.Links.Isolate(members[1].Name)
	patiently.Until(t, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		return putOnEveryEndpoint(ctx, all)
	})
	_, err := pinned.Get(wait.Context(t), "key", clientv3.WithSerializable())
	testkit.Check(t, err)

	// The client would give up after 2.5 s of refusals.
	defer time.AfterFunc(3*time.Second, cluster.Links.Heal).Stop()
	_, err = pinned.Put(wait.Context(t), "pinned", "v")
	testkit.Check(t, err)
	select {
	case r := <-events:
		if len(r.Events) != 1 {
			t.Errorf("the pinned watch got %+v, want the put", r)
		}
	case <-wait.Context(t).Done():
		t.Error("the pinned watch has missed the put")
	}
}
