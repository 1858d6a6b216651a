//go:build integration || long

package apply

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/internal/pacer"
	"sluice/stages/apply/backend"
)

func TestCompactionGrowsTheFileByLittleAtAnyPace(t *testing.T) {
	const growthMax = 5 * portionBytes // three portions, each of which can overshoot
	// Each pattern of value sizes is repeated. 0 is a small value that is overwritten.
	for shape, pattern := range map[string][]int{
		"large neighbours":    {0, 100_000},
		"large values nearby": {100_000, 10, 0, 10},
		"unread neighbours":   append(slices.Repeat([]int{10}, 8), 100_000, 0, 100_000),
		"small values":        append(slices.Repeat([]int{200}, 14), 0),
	} {
		for pace, p := range map[string]*pacer.Pacer{"idle": nil, "urgent": busyPacer(0), "paced": busyPacer(math.MaxInt64)} {
			t.Run(shape+"/"+pace, func(t *testing.T) {
				database := backend.Config{UnsafeNoFsync: true, BatchInterval: time.Hour}
				m := startOn(t, t.TempDir(), database, func(c *Config) { c.Pacer, c.WorkCapacity = p, 8 })
				defer m.stop()
				m.fill(pattern, 7<<20)
				before, _ := m.stage.Size()
				request := &pb.CompactionRequest{Revision: m.stage.Revision(), Physical: true}
				_, results := m.do(&pb.InternalRaftRequest{Compaction: request})
				<-results[0].Physical
				if after, _ := m.stage.Size(); after-before > growthMax {
					t.Errorf("the file grew from %d to %d KiB", before>>10, after>>10)
				}
			})
		}
	}
}

// Each commit costs two syncs, so their number decides whether a compaction on a slow disk meets a deadline.
func TestCompactionAtFullSpeedCommitsLessOftenAsItFreesPages(t *testing.T) {
	for pace, p := range map[string]*pacer.Pacer{"idle": nil, "urgent": busyPacer(0)} {
		t.Run(pace, func(t *testing.T) {
			clock := &commitClock{}
			database := backend.Config{
				UnsafeNoFsync: true, BatchInterval: time.Hour, Metrics: backend.Metrics{CommitSeconds: clock},
			}
			m := startOn(t, t.TempDir(), database, func(c *Config) { c.Pacer, c.WorkCapacity = p, 8 })
			defer m.stop()
			value := strings.Repeat("v", 64<<10)
			for i := range 256 {
				m.do(put("overwritten", value), put(fmt.Sprint(i), value))
			}
			m.fill(nil, 0) // commits the puts
			before, _ := m.stage.Size()
			clock.commits.Store(0)
			request := &pb.CompactionRequest{Revision: m.stage.Revision(), Physical: true}
			_, results := m.do(&pb.InternalRaftRequest{Compaction: request})
			<-results[0].Physical
			after, _ := m.stage.Size()
			if commits := clock.commits.Load(); commits > 12 || after-before > 5*portionBytes {
				t.Errorf("16 MiB were rewritten in %d commits, and the file grew by %d KiB", commits, (after-before)>>10)
			}
		})
	}
}
