package apply

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/apply/backend"
)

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
