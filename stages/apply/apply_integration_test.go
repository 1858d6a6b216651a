//go:build integration || long

package apply

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/testkit/longtest"
)

// TestCompactionCommitsInPortions: while requests come, deletes among large values that stay are committed as the
// compaction goes, not all at once with the next batch; and an orderly stop does not wait for the rest.
func TestCompactionCommitsInPortions(t *testing.T) {
	longtest.OnlyWithoutRace(t)
	dir, paused := t.TempDir(), make(pausing)
	m := start(t, dir, func(c *Config) {
		c.Pacer = busyPacer(math.MaxInt64)
		c.Clock, c.CompactionRecordsMax, c.CompactionPause = paused, 20, time.Hour
	})
	m.cfg.Backend.SetBatch(time.Hour, 1<<20)
	for i := range 12 {
		m.do(put("small", "v"), put(fmt.Sprint("large", i), strings.Repeat("v", 128<<10)))
	}
	if _, err := m.stage.Hash(t.Context()); err != nil { // it commits: only deletes from the file count towards a portion
		t.Fatal(err)
	}
	m.do(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: 25}})
	<-paused
	if index, _ := m.cfg.Backend.Durable(); index != m.index {
		t.Errorf("entry %d is durable at the first pause, the compaction is %d", index, m.index)
	}
	m.stop()
}

// pausing is a clock on which no wait ends. It reports each pause of an hour, less the time spent in commits.
type pausing chan struct{}

func (pausing) Now() time.Time { return time.Now() }

func (p pausing) After(d time.Duration) <-chan time.Time {
	if d > time.Hour/2 {
		p <- struct{}{}
	}
	return nil
}
