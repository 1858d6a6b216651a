package apply

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/apply/backend"
	"sluice/stages/courtesy"
)

// commitClock is a clock that advances by a second with each commit of the database.
type commitClock struct{ commits atomic.Int64 }

func (c *commitClock) Observe(float64)                      { c.commits.Add(1) }
func (c *commitClock) Now() time.Time                       { return time.Unix(c.commits.Load(), 0) }
func (*commitClock) After(d time.Duration) <-chan time.Time { return time.After(d) }

// commitsOfCompaction returns the commits of a compaction that rewrites 6 MiB on a slow disk.
func commitsOfCompaction(t *testing.T, quotaBytes int64) int64 {
	t.Helper()
	clock := &commitClock{}
	database := backend.Config{UnsafeNoFsync: true, Metrics: backend.Metrics{CommitSeconds: clock}}
	m := startOn(t, t.TempDir(), database, func(c *Config) {
		var requests atomic.Uint64
		c.Requests = courtesy.Watch(func() uint64 { return requests.Add(1) })
		c.Clock, c.QuotaBytes = clock, quotaBytes
	})
	defer m.stop()
	m.cfg.Backend.SetBatch(time.Hour, 1<<20)
	for i := range 48 {
		m.do(put("small", "v"), put(fmt.Sprint("large", i), strings.Repeat("v", 128<<10)))
	}
	stream, err := m.cfg.Backend.Snapshot(t.Context()) // commits the puts
	if err != nil {
		t.Fatal(err)
	}
	_ = stream.Close()
	before := clock.commits.Load()
	m.do(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: 97}})
	for deadline := time.Now().Add(time.Minute); m.logs.FilterMessage("finished scheduled compaction").Len() == 0; {
		if time.Sleep(time.Millisecond); time.Now().After(deadline) {
			t.Fatal("the compaction does not end")
		}
	}
	return clock.commits.Load() - before
}

func TestSlowCommitsDoNotEnlargeThePortionsOfACompaction(t *testing.T) {
	if commits := commitsOfCompaction(t, 0); commits < 8 {
		t.Errorf("6 MiB were rewritten in %d commits", commits)
	}
}

func TestCompactionNearTheQuotaDoesNotWaitForCommits(t *testing.T) {
	if commits := commitsOfCompaction(t, 7<<20); commits != 1 {
		t.Errorf("%d commits, want only the final one", commits)
	}
}
