//go:build integration || long

package conformance

import (
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

// etcd's proxy merges a watcher into a live one as soon as a header says that it has caught up.
func TestCatchUpBehindEtcdsProxyLosesNoEvent(t *testing.T) {
	t.Parallel()
	const keys, first = 300, 2
	d := testkit.StartMember(t)
	proxy, err := d.GRPCProxy("--data-dir=" + t.TempDir())
	testkit.Check(t, err)
	proxy.Program = need.Oracle(t).Etcd
	testkit.Start(t, proxy)
	ctx, client := wait.Context(t), testkit.Connect(t, proxy)
	live := client.Watch(ctx, "/p/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-live
	put := func(i int) {
		_, err := client.Put(ctx, fmt.Sprint("/p/", i), strings.Repeat("v", 5000))
		testkit.Check(t, err)
		<-live
	}
	for i := range keys {
		put(i)
	}

	next := int64(first)
	for response := range client.Watch(ctx, "/p/", clientv3.WithPrefix(), clientv3.WithRev(first)) {
		if next == first {
			put(keys) // a watcher that was merged too early gets this one next
		}
		for _, event := range response.Events {
			if event.Kv.ModRevision != next {
				t.Fatalf("got revision %d, want %d", event.Kv.ModRevision, next)
			}
			next++
		}
		if next > first+keys {
			return
		}
	}
	t.Fatalf("the watch ended before revision %d", next)
}
