//go:build integration || long

package embed_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/server/embed"
	"sluice/tests/testkit/wait"
)

func TestCloseWaitsForReadsWhoseClientsHaveLeft(t *testing.T) {
	const batches, batchKeys, readers = 32, 128, 4
	cfg := embed.Config{DataDir: t.TempDir(), Flags: []string{"--unsafe-no-fsync"}, ShutdownGrace: time.Millisecond}
	m := startReady(t, cfg)
	c := connect(t, m.ClientURLs())
	for batch := range 2 * batches {
		var puts []clientv3.Op
		for i := range batchKeys {
			puts = append(puts, clientv3.OpPut(fmt.Sprint("k", batch%batches, "-", i), "value"))
		}
		_, err := c.Txn(wait.Context(t)).Then(puts...).Commit()
		must(t, err)
	}
	var ranges []clientv3.Op
	for range 128 { // of values that are only in the database
		ranges = append(ranges, clientv3.OpGet("k", clientv3.WithPrefix(), clientv3.WithRev(batches+1),
			clientv3.WithLimit(1), clientv3.WithSort(clientv3.SortByValue, clientv3.SortDescend)))
	}
	ctx, leave := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for range readers {
		clients.Go(func() {
			for ctx.Err() == nil {
				_, _ = c.Txn(ctx).Then(ranges...).Commit()
			}
		})
	}
	wait.Until(t, func(context.Context) error {
		stacks := make([]byte, 1<<20)
		if !strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "mvcc.(*View)") {
			return fmt.Errorf("none of %d reads has started", readers)
		}
		return nil
	})
	leave()
	clients.Wait()
	must(t, m.Close())
	put(t, startReady(t, cfg), "after the restart")
}
