//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// Only a call that requires a leader may fail for lack of one. The first member leads, and the last gets the writes.
func TestWriteWithoutALeaderWaitsOrTimesOut(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		links bool
		begin func(*testing.T, *process.Cluster) (end func())
		// outlasts keeps the fault until every write has ended.
		outlasts bool
	}{
		"the majority restarts":           {begin: killMajority},
		"the majority stays down":         {begin: killMajority, outlasts: true},
		"the leader is out of reach":      {begin: muteLastMember, links: true},
		"the leader remains out of reach": {begin: muteLastMember, links: true, outlasts: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := testkit.StartCluster(t, testkit.Spec{Size: 3, Links: c.links, Dir: testkit.ShortDir(t)})
			makeLeader(t, "", cluster, cluster.Members[0])
			client := connect(t, "", cluster.Members[2])
			putRevision(t, client, "before")

			end := c.begin(t, cluster)
			// Like etcd, a member that knows no leader responds with a code that makes the client try again.
			ctx, errs := testkit.Timeout(t, 12*time.Second), make([]error, 70)
			var writes sync.WaitGroup
			for i := range errs {
				writes.Go(func() { errs[i] = errOf(client.Put(ctx, fmt.Sprint("k", i), "v")) })
				time.Sleep(50 * time.Millisecond)
			}
			if c.outlasts {
				writes.Wait()
			}
			end()
			writes.Wait()
			wantAppliedOnceOrTimedOut(t, client, errs)
		})
	}
}

func killMajority(t *testing.T, c *process.Cluster) (end func()) {
	t.Helper()
	c.Members[0].Kill()
	c.Members[1].Kill()
	return func() { check(t, errors.Join(c.Members[0].Spawn(), c.Members[1].Spawn())) }
}

// muteLastMember leaves the last member hearing the leader, with no connection on which it could send.
func muteLastMember(t *testing.T, c *process.Cluster) (end func()) {
	t.Helper()
	c.Links.Refuse(c.Members[2].Name)
	c.Links.Cut("", c.Members[2].Name)
	c.Links.Break()
	reopen := c.Links.ClosePort(c.Members[0].Name)
	return func() {
		check(t, reopen())
		c.Links.Heal()
	}
}

// wantAppliedOnceOrTimedOut checks the results of puts to the keys k0, k1 and so on.
func wantAppliedOnceOrTimedOut(t *testing.T, client *clientv3.Client, errs []error) {
	t.Helper()
	versions := map[string]int64{}
	eventually(t, func(ctx context.Context) error {
		response, err := client.Get(ctx, "k", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		for _, kv := range response.Kvs {
			versions[string(kv.Key)] = kv.Version
		}
		return nil
	})
	for i, err := range errs {
		version := versions[fmt.Sprint("k", i)]
		timedOut := isTimeout(err) || errors.Is(err, context.DeadlineExceeded)
		if version > 1 || err == nil && version == 0 || err != nil && !timedOut {
			t.Errorf("put %d returned %v, and was applied %d times", i, err, version)
		}
	}
}
