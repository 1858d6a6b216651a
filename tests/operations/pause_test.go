//go:build long

package operations

import (
	"slices"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
)

func TestLeasesOutliveAPauseOfTheWholeCluster(t *testing.T) {
	t.Parallel()
	const ttl = 6
	for name, size := range map[string]int{"one member": 1, "three members": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, slices.Repeat([]string{testkit.Sluice(t)}, size)...)
			client := connect(t, "", c.Members...)
			grant := func(key string) clientv3.LeaseID {
				lease, err := client.Grant(bounded(t), ttl)
				check(t, err)
				check(t, errOf(client.Put(bounded(t), key, "v", clientv3.WithLease(lease.ID))))
				return lease.ID
			}
			signal := func(s syscall.Signal) {
				for _, d := range c.Members {
					check(t, d.Signal(s))
				}
			}
			renewed, abandoned := grant("renewed"), grant("abandoned")
			signal(syscall.SIGSTOP)
			time.Sleep((ttl + 1) * time.Second)
			signal(syscall.SIGCONT)

			left, err := client.TimeToLive(bounded(t), abandoned)
			check(t, err)
			if left.TTL < 0 {
				t.Errorf("%d s are left after the pause", left.TTL)
			}
			check(t, errOf(client.KeepAliveOnce(bounded(t), renewed)))
			check(t, errOf(client.KeepAlive(t.Context(), renewed)))
			events := <-client.Watch(bounded(t), "",
				clientv3.WithPrefix(), clientv3.WithRev(1), clientv3.WithFilterPut())
			if len(events.Events) != 1 || string(events.Events[0].Kv.Key) != "abandoned" {
				t.Errorf("deletions %v, want only the abandoned key: %v", events.Events, events.Err())
			}
		})
	}
}
