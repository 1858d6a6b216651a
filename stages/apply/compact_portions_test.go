package apply

import (
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/internal/pacer"
	"sluice/stages/apply/backend"
)

// commitClock is a clock that advances by a second with each commit of the database.
type commitClock struct{ commits atomic.Int64 }

func (c *commitClock) Observe(float64)                      { c.commits.Add(1) }
func (c *commitClock) Now() time.Time                       { return time.Unix(c.commits.Load(), 0) }
func (*commitClock) After(d time.Duration) <-chan time.Time { return time.After(d) }

// busyPacer returns a pacer whose log is always in use.
func busyPacer(roomBytes int64) *pacer.Pacer {
	p := pacer.New(pacer.Config{Now: func() int64 { return 0 }, RoomBytes: func() int64 { return roomBytes }})
	p.Synced(time.Millisecond, 100)
	return p
}

// commitsOfCompaction returns the commits of a compaction that rewrites 6 MiB on a slow disk.
func commitsOfCompaction(t *testing.T, p *pacer.Pacer) int64 {
	t.Helper()
	clock := &commitClock{}
	database := backend.Config{UnsafeNoFsync: true, Metrics: backend.Metrics{CommitSeconds: clock}}
	m := startOn(t, t.TempDir(), database, func(c *Config) { c.Clock, c.Pacer = clock, p })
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
	if commits := commitsOfCompaction(t, busyPacer(math.MaxInt64)); commits < 8 {
		t.Errorf("6 MiB were rewritten in %d commits", commits)
	}
}

func TestCompactionNearTheQuotaDoesNotWaitForCommits(t *testing.T) {
	if commits := commitsOfCompaction(t, busyPacer(0)); commits != 1 {
		t.Errorf("%d commits, want only the final one", commits)
	}
}
