package apply

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/runtime/bubble"
	"sluice/stages/apply/backend"
)

// slowCommits delays the backend's writer at each commit.
type slowCommits struct{ delay atomic.Int64 }

func (s *slowCommits) Observe(float64) { time.Sleep(time.Duration(s.delay.Load())) }

func TestCompactionKeepsUpWithWritesOnASlowDisk(t *testing.T) {
	const rounds, valueBytes = 40, 200 << 10
	dir := t.TempDir()
	bubble.Test(t, func(t *testing.T) {
		commits := &slowCommits{}
		m := startOn(t, dir, backend.Config{MappingBytes: 1 << 30, Metrics: backend.Metrics{CommitSeconds: commits}}, nil)
		defer m.stop()
		commits.delay.Store(int64(2 * time.Second))
		for round := range int64(rounds) {
			began := time.Now()
			m.do(put("k", strings.Repeat("v", valueBytes)))
			m.do(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: round + 2}})
			if waited := time.Since(began); waited > time.Second {
				t.Fatalf("round %d waited %v for the database", round, waited)
			}
			time.Sleep(200 * time.Millisecond)
		}
		time.Sleep(20 * time.Second)
		synctest.Wait()
		finished := m.logs.FilterMessage("finished scheduled compaction").Len()
		if size, _ := m.stage.Size(); finished != rounds || size > rounds*valueBytes/4 {
			t.Errorf("%d of %d compactions have finished, and the database has %d bytes", finished, rounds, size)
		}
	})
}
