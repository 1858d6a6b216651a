//go:build integration || long

package apply

import (
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/apply/backend"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// A follower that catches up gets compactions faster than it commits. Each may be smaller than a portion.
func TestBacklogOfCompactionsGrowsTheFileByLittle(t *testing.T) {
	for _, step := range []int64{1, 3, 9, 14} {
		t.Run(fmt.Sprint(step, " revisions each"), func(t *testing.T) {
			dir := t.TempDir()
			bubble.Test(t, func(t *testing.T) {
				commits := &slowCommits{}
				m := startOn(t, dir, backend.Config{
					MappingBytes: 1 << 30, UnsafeNoFsync: true, Metrics: backend.Metrics{CommitSeconds: commits},
				}, nil)
				defer m.stop()
				m.fill([]int{0, 100_000}, 16<<20)
				before, _ := m.stage.Size()
				commits.delay.Store(int64(2 * time.Second))
				for revision := 1 + step; revision <= m.stage.Revision(); revision += step {
					m.do(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: revision}})
				}
				wait.Advance(10 * time.Minute)
				if after, _ := m.stage.Size(); after-before > 6*portionBytes {
					t.Errorf("the file grew from %d to %d KiB", before>>10, after>>10)
				}
			})
		})
	}
}
