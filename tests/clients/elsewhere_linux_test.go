//go:build long

package clients

import (
	"context"
	"strconv"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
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
