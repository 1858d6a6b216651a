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
		time.Sleep(time.Millisecond)
		if time.Now().After(deadline) {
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

// fill commits values whose sizes repeat a pattern. Those of size 0 share one key.
func (m *member) fill(pattern []int, bytes int) {
	for bytes > 0 {
		txn := &pb.TxnRequest{}
		for _, size := range pattern {
			key := "overwritten"
			bytes -= size
			if size > 0 {
				key = fmt.Sprint(bytes)
			}
			op := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: make([]byte, size)}}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: op})
		}
		m.do(&pb.InternalRaftRequest{Txn: txn})
	}
	if _, err := m.stage.Hash(m.t.Context()); err != nil { // commits the puts
		m.t.Fatal(err)
	}
}

func TestOnlyReusablePagesEnlargeAPortion(t *testing.T) {
	for name, mib := range map[string]struct{ initial, total, inUse, occupied, want int64 }{
		"no free pages":          {100, 100, 100, 100, 0},
		"some free pages":        {100, 100, 90, 90, 3},
		"only the slack":         {100, 100, 96, 96, 0},
		"many free pages":        {100, 100, 10, 10, 7},
		"freed too recently":     {100, 100, 90, 99, 1},
		"freed only by growth":   {100, 104, 100, 100, 0},
		"free pages do not fit":  {100, 108, 10, 10, 0},
		"defragmented meanwhile": {100, 50, 50, 50, 0},
		"filled by clients":      {100, 103, 103, 103, 0},
	} {
		if got := reusableBytes(mib.initial<<20, mib.total<<20, mib.inUse<<20, mib.occupied<<20); got != mib.want<<20 {
			t.Errorf("%s: %d KiB, want %d MiB", name, got>>10, mib.want)
		}
	}
}
