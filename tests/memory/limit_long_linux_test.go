//go:build long

package memory

import (
	"context"
	"slices"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

// A backlog many times larger than the queues between the members must still reach a follower.
func TestFollowerCatchesUpUnderTheSmallestLimit(t *testing.T) {
	program := need.Sluice(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cluster, err := process.NewCluster([]string{program, program, program}, t.TempDir(), false, "--memory-limit=64MiB")
	check(t, err)
	defer cluster.Kill()
	check(t, cluster.Start(ctx))
	leader, err := cluster.Leader(ctx)
	check(t, err)
	follower := cluster.Members[(slices.Index(cluster.Members, leader)+1)%3]
	follower.Kill()
	s := shape{puts: 600, keys: 600, clients: 8, keyBytes: 24, valueBytes: 100_000}
	check(t, whenReady(ctx, leader, s.write))
	check(t, follower.Spawn())
	check(t, whenReady(ctx, follower, s.read))
	for _, m := range cluster.Members {
		memory, err := process.ReadMemory(m.PID())
		check(t, err)
		t.Logf("%s: peak resident %d MiB, anonymous now %d MiB", m.Name, memory.Peak>>20, memory.Anonymous>>20)
	}
}
