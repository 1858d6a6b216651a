package autocompact

import (
	"fmt"
	"testing"
	"time"

	"sluice/runtime/workers/autodefrag"
	"sluice/stages/wire"
)

const quota = 8 << 20

// voter is the core of a member with its own quota. The voters share one store.
type voter struct {
	core
	quota int64
}

// cluster advances by one review interval at a time.
type cluster struct {
	*store
	voters                []voter
	now                   time.Duration
	writtenAt             map[int64]time.Duration // by revision
	watched               int64
	noSpace               bool
	finishIn              int // steps until the running compaction frees its pages
	shrinkIn              int // steps until the running defragmentation ends
	planned, defragmented int
}

func newCluster(t *testing.T, retention time.Duration, quotas ...int64) *cluster {
	c := &cluster{store: openStore(t), writtenAt: map[int64]time.Duration{}}
	for _, quota := range quotas {
		c.voters = append(c.voters, voter{core{retention: retention}, quota})
	}
	return c
}

// step commits, and lets each voter review the file. It returns the size of the file, and the last limit of a plan.
func (c *cluster) step() (total int64, limit string) {
	c.finishIn--
	if c.finishIn == 0 && c.finishCompactions() == 0 {
		c.t.Fatalf("the compaction at revision %d frees nothing", c.CompactRevision())
	}
	c.shrinkIn--
	if c.shrinkIn == 0 {
		c.defragment()
	}
	c.now += interval
	for rev := c.Revision(); rev > 0 && c.writtenAt[rev] == 0; rev-- {
		c.writtenAt[rev] = c.now
	}
	total, inUse := c.commit()
	for i := range c.voters {
		v := &c.voters[i]
		r := reading{c.now, total, inUse, v.quota, c.Revision(), c.noSpace}
		near := v.observe(r)
		if c.shrinkIn <= 0 && autodefrag.Scattered(total, inUse, v.quota) {
			c.shrinkIn = 15
			c.defragmented++
		}
		if !near {
			continue
		}
		var revision int64
		revision, limit = v.plan(c.view(), c.watched)
		if revision == 0 {
			continue
		}
		switch age := c.now - c.writtenAt[revision]; {
		case age < v.retention || float64(total) < start*float64(v.quota):
			c.t.Fatalf("revision %d is compacted at the age of %v, with a file of %d bytes", revision, age, total)
		case c.watched > 0 && c.watched <= revision && float64(total) < urgent*float64(v.quota):
			c.t.Fatalf("a watcher loses revision %d, with a file of %d bytes", c.watched, total)
		}
		check(c.t, c.Compact(revision))
		c.planned++
		if c.finishIn <= 0 {
			c.finishIn = 2
		}
	}
	return total, limit
}

func TestLiveDataIsCompactedOnlyOnceItIsDeleted(t *testing.T) {
	c := newCluster(t, 0, quota)
	for total := int64(0); total < quota; total, _ = c.step() {
		c.put(fmt.Sprint("k", c.Revision()), 30_000)
	}
	if c.planned > 0 {
		t.Fatalf("%d compactions without any history", c.planned)
	}
	_, err := c.DeleteRange(&wire.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l")})
	check(t, err)
	c.voters[0].core = core{} // a restart
	for range 10 {
		c.step()
	}
	if _, inUse := c.commit(); c.planned != 1 || inUse > quota/20 {
		t.Errorf("%d compactions have left %d bytes in use", c.planned, inUse)
	}
}

func TestSlowWatcherDoesNotCauseACompactionAtEveryReview(t *testing.T) {
	c := newCluster(t, 0, quota)
	const size, lag, steps = 8000, quota * 3 / 4 / 8000, 2000
	for range steps {
		c.put("k", size)
		c.watched = max(c.Revision()-lag, 1)
		c.step()
	}
	if c.planned == 0 || c.planned > steps/20 {
		t.Errorf("%d compactions in %d reviews", c.planned, steps)
	}
}

func TestSteadyUpdatesKeepAQuarterOfTheQuotaAsHistory(t *testing.T) {
	c := newCluster(t, 0, quota)
	const size = 40_000
	for range 1000 {
		c.put("k", size)
		c.step()
		if kept := (c.Revision() - c.CompactRevision()) * size; c.planned > 0 && kept < quota/4 {
			t.Fatalf("compaction %d keeps %d bytes", c.planned, kept)
		}
	}
	if c.planned == 0 || c.defragmented > 0 {
		t.Errorf("%d compactions and %d defragmentations, want only compactions", c.planned, c.defragmented)
	}
}

func TestRetentionThatDoesNotFitIsNamed(t *testing.T) {
	c := newCluster(t, time.Hour, quota)
	for range 80 {
		c.put("k", quota/100)
	}
	if _, limit := c.step(); c.planned > 0 || limit != "retention" {
		t.Errorf("%d compactions, limited by %q", c.planned, limit)
	}
}

func TestSpaceThatABackupHasPinnedCountsAsFreeAgain(t *testing.T) {
	var c core
	c.observe(reading{total: 75, inUse: 35, quota: 100})
	if !c.observe(reading{running: interval, total: 76, inUse: 36, quota: 100}) {
		t.Error("a file that grows despite its free space is not near the quota")
	}
	if c.observe(reading{running: 2 * strandedFor, total: 76, inUse: 40, quota: 100}) {
		t.Error("a file that has long stopped growing is still near the quota")
	}
}
