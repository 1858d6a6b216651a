package apply

import (
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/apply/backend"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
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
			wait.Advance(200 * time.Millisecond)
		}
		wait.Advance(20 * time.Second)
		finished := m.logs.FilterMessage("finished scheduled compaction").Len()
		if size, _ := m.stage.Size(); finished != rounds || size > rounds*valueBytes/4 {
			t.Errorf("%d of %d compactions have finished, and the database has %d bytes", finished, rounds, size)
		}
	})
}

func TestWritesDoNotOutrunACompactionThatWaitsForAStalledCommit(t *testing.T) {
	const rounds, keys, valueBytes = 20, 8, 200 << 10
	dir := t.TempDir()
	bubble.Test(t, func(t *testing.T) {
		commits := &slowCommits{}
		m := startOn(t, dir, backend.Config{MappingBytes: 1 << 30, Metrics: backend.Metrics{CommitSeconds: commits}}, nil)
		defer m.stop()
		rewrite := func() {
			for key := range keys {
				m.do(put(strconv.Itoa(key), strings.Repeat("v", valueBytes)))
			}
		}
		m.fill([]int{0, 100_000}, 3<<20) // its compaction needs several portions
		wait.Advance(5 * time.Second)    // with nothing left to commit, the first portion is the smallest
		commits.delay.Store(int64(10 * time.Second))
		for range 2 { // sealed buffers that the portion must wait behind
			m.do(put("small", "v"))
			wait.Advance(2 * time.Second)
		}
		for range rounds {
			m.do(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: m.stage.Revision()}})
			wait.Advance(200 * time.Millisecond)
			rewrite()
		}
		wait.Advance(2 * time.Minute)
		if size, _ := m.stage.Size(); size > rounds*keys*valueBytes/2 {
			t.Errorf("the database has grown to %d KiB", size>>10)
		}
	})
}
