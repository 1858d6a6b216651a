package apply

import (
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/apply/backend"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/slow"
	"sluice/tests/testkit/wait"
)

// A follower that catches up gets compactions faster than it commits. Each may be smaller than a portion.
func TestBacklogOfCompactionsGrowsTheFileByLittle(t *testing.T) {
	slow.Test(t)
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

// The free pages that one compaction leaves by growing the file must not enlarge the portions of the next.
func TestSuccessiveCompactionsGrowTheFileNoMoreThanOne(t *testing.T) {
	database := backend.Config{UnsafeNoFsync: true, BatchInterval: time.Hour}
	m := startOn(t, t.TempDir(), database, func(c *Config) { c.WorkCapacity = 8 })
	defer m.stop()
	m.fill([]int{0, 100_000}, 32<<20)
	before, _ := m.stage.Size()
	for i := range int64(5) {
		request := &pb.CompactionRequest{Revision: m.stage.Revision() * (i + 1) / 5, Physical: true}
		_, results := m.do(&pb.InternalRaftRequest{Compaction: request})
		<-results[0].Physical
	}
	if after, _ := m.stage.Size(); after-before > 5*portionBytes {
		t.Errorf("the file grew from %d to %d KiB", before>>10, after>>10)
	}
}
