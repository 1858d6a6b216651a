//go:build integration || long

package memory

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

// burst is a number of puts that the stock client sends at once, on one connection.
type burst struct {
	limitMiB, puts, valueBytes int
	syncDelay                  time.Duration
}

// send returns the numbers of failed puts by error.
func (b burst) send(ctx context.Context, c *clientv3.Client) map[string]int {
	var (
		mu       sync.Mutex
		puts     sync.WaitGroup
		failures = map[string]int{}
		value    = strings.Repeat("v", b.valueBytes)
	)
	for i := range b.puts {
		puts.Go(func() {
			if _, err := c.Put(ctx, fmt.Sprint("k", i), value); err != nil {
				mu.Lock()
				defer mu.Unlock()
				failures[err.Error()]++
			}
		})
	}
	puts.Wait()
	return failures
}

// startCluster returns the members of a running cluster, the leader first.
func startCluster(t *testing.T, program string, size int, syncDelay time.Duration, flags ...string) []*process.Daemon {
	t.Helper()
	ctx := deadline(t)
	cluster, err := process.NewCluster(slices.Repeat([]string{program}, size), t.TempDir(), false, flags...)
	check(t, err)
	t.Cleanup(cluster.Kill)
	check(t, cluster.Start(ctx))
	leader, err := cluster.Leader(ctx)
	check(t, err)
	members := slices.Clone(cluster.Members)
	i := slices.Index(members, leader)
	members[0], members[i] = leader, members[0]
	for _, m := range members {
		check(t, whenReady(ctx, m, shape{puts: 1, keys: 1, clients: 1, keyBytes: 24, valueBytes: 100}.write))
	}
	if syncDelay == 0 {
		return members
	}
	for _, m := range members {
		end, err := m.StallSyncs(ctx, syncDelay)
		if errors.Is(err, process.ErrCannotDelay) {
			need.SkipMissing(t, err)
		}
		check(t, err)
		t.Cleanup(end)
	}
	return members
}

func connect(t *testing.T, d *process.Daemon) *clientv3.Client {
	t.Helper()
	c, err := d.Connect()
	check(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// etcd serves each of these bursts within the same limit. The cluster of three gets them through a follower.
func TestBurstWaitsAndIsNotRefused(t *testing.T) {
	for name, b := range map[string]burst{
		"large":              {limitMiB: 256, puts: 40, valueBytes: 1_000_000},
		"medium":             {limitMiB: 256, puts: 200, valueBytes: 200_000},
		"small on slow disk": {limitMiB: 128, puts: 3000, valueBytes: 256, syncDelay: 300 * time.Millisecond},
	} {
		for _, size := range longtest.Pick([]int{1}, []int{1, 3}) {
			t.Run(fmt.Sprint(name, "/", size), func(t *testing.T) {
				d := startCluster(t, need.Sluice(t), size, b.syncDelay,
					fmt.Sprintf("--memory-limit=%dMiB", b.limitMiB), "--election-timeout=3000")[size-1]
				c := connect(t, d)
				used := peakDuring(t, d, func() error {
					if failures := b.send(deadline(t), c); len(failures) > 0 {
						return fmt.Errorf("puts failed: %v", failures)
					}
					return nil
				})
				if used>>20 > int64(b.limitMiB) {
					t.Errorf("%d MiB of anonymous memory", used>>20)
				}
			})
		}
	}
}
