//go:build long

package memory

import (
	"context"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

func TestFloodOnEveryMemberStaysWithinTheLimit(t *testing.T) {
	ctx, program := deadline(t), need.Sluice(t)
	cluster, err := process.NewCluster([]string{program, program, program}, t.TempDir(), false, smallestLimit)
	check(t, err)
	defer cluster.Kill()
	check(t, cluster.Start(ctx))
	f := flood{writers: 24, puts: 24, connections: 1, valueBytes: 1_000_000, retryAfter: 200 * time.Millisecond}
	var floods errgroup.Group
	for _, m := range cluster.Members {
		check(t, whenReady(ctx, m, shape{puts: 1, keys: 1, clients: 1, keyBytes: 24, valueBytes: 100}.write))
	}
	for _, m := range cluster.Members {
		clients := f.connect(t, m)
		floods.Go(func() error {
			var accepted int64
			used, err := launch.Measure(ctx, m, func(ctx context.Context) (err error) {
				accepted, err = f.run(ctx, clients)
				return err
			})
			f.checkPeak(t, used.Anonymous, accepted)
			return err
		})
	}
	check(t, floods.Wait())
}

// The largest request exceeds several of the queues that the smallest limit leaves.
func TestLargestWritesReachEveryMemberUnderTheSmallestLimit(t *testing.T) {
	ctx, program := deadline(t), need.Sluice(t)
	cluster, err := process.NewCluster([]string{program, program, program}, t.TempDir(), false, smallestLimit,
		"--waiting-bytes-max=10MiB") // admits four such writes at once
	check(t, err)
	defer cluster.Kill()
	check(t, cluster.Start(ctx))
	for _, m := range cluster.Members { // the leader stops probing a follower once it has acknowledged an entry
		check(t, whenReady(ctx, m, shape{puts: 1, keys: 1, clients: 1, keyBytes: 24, valueBytes: 100}.write))
	}
	s := shape{puts: 6, keys: 6, clients: 4, keyBytes: 24, valueBytes: largestValue}
	for _, m := range cluster.Members {
		check(t, whenReady(ctx, m, s.write))
		for _, reader := range cluster.Members { // a follower with six such entries to apply must drop the next
			check(t, whenReady(ctx, reader, s.read))
		}
	}
	for _, m := range cluster.Members {
		series, err := m.Scrape(ctx)
		check(t, err)
		if series["etcd_server_leader_changes_seen_total"] > 1 {
			continue // a new leader may send entries twice
		}
		for name, n := range series {
			if n > 0 && (name == "sluice_raft_append_dropped_total" ||
				strings.HasPrefix(name, `sluice_mailbox_rejected_total{mailbox="peer-`)) {
				t.Errorf("%s: %s is %v", m.Name, name, n)
			}
		}
	}
}
