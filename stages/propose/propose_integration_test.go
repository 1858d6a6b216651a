//go:build integration || long

package propose

import (
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/longtest"
)

func TestHundredThousandWait(t *testing.T) {
	longtest.OnlyWithoutRace(t)
	n := 100_000
	if testing.Short() {
		n = 10_000
	}
	f := &fakeRaft{}
	s, stop := start(t, f, func(c *Config) {
		c.ClientMessages, c.Clock = 100_000, func() int64 { return 1 } // however slow the machine
	})
	s.Standing(leading)
	var wg sync.WaitGroup
	all := make(chan struct{})
	f.onBatch = func([]*raftpb.Entry) {
		if f.count() == n {
			close(all)
		}
	}
	for i := range n {
		wg.Go(func() {
			r := put("k", "v")
			if res, err := s.Propose(t.Context(), r, Client); err != nil || res.Revision != int64(r.ID) {
				t.Errorf("request %d: %+v, %v", i, res, err)
			}
		})
	}
	<-all
	if s.Pending() != int64(n) {
		t.Errorf("%d wait, want %d", s.Pending(), n)
	}
	begin := time.Now()
	s.Tick()
	results := make([]wire.Result, n)
	for i, e := range f.entries {
		results[i] = wire.Result{ID: entryID(e), Revision: int64(entryID(e))}
	}
	s.Complete(results)
	wg.Wait()
	t.Logf("completed in %v", time.Since(begin))
	stop()
}
