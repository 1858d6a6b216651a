package autocompact

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"sluice/runtime/workers/autodefrag"
	"sluice/stages/wire"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/slow"
)

var seeds = flag.Int("seeds", 0, "number of generated loads; 0 is the default of the test's form")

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

// load is a phase of writes.
type load struct {
	size, bytesPerStep int
	newEvery           int // every n-th put creates a key, while the live data allows it
	watcherLag         int64
}

// Phases differ in their sizes and rates. Watchers lag, clients compact, and members have different quotas. Live data
// and the retention together take up to half of the smallest quota, counted with the space that bbolt wastes.
func TestQuotaIsNeverReachedAndEveryCompactionFreesSpace(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(max(*seeds, longtest.Pick(10, 40))) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			retention := []time.Duration{0, 0, time.Second, 3 * time.Second}[random.IntN(4)]
			c := newCluster(t, retention, [][]int64{{quota}, {2 * quota, quota, quota}}[random.IntN(2)]...)
			liveMax := random.IntN(quota / 2)
			rateMax := min(quota/200, (quota/2-liveMax)/int(retention/interval+1))
			live, puts, credit := 0, 0, 0
			for written := 0; written < 3*quota && c.now < 5*time.Minute; {
				l := load{
					size:         []int{300, 900, 2500, 10_000, quota / 200, quota / 64}[random.IntN(6)],
					bytesPerStep: rateMax / (1 + random.IntN(3)), newEvery: []int{1, 5, 50, 1 << 30}[random.IntN(4)],
					watcherLag: []int64{0, 0, 20, 1 << 30}[random.IntN(4)],
				}
				cost := l.size + max(min(l.size, 4096), l.size/4) // a leaf can be half empty, and ends with a whole page
				if l.watcherLag == 0 && retention == 0 && random.IntN(4) == 0 {
					_ = c.Compact(c.Revision() - 10) // a client's; it may come too late
					c.finishCompactions()
					c.finishIn = 0
				}
				for range 20 + random.IntN(200) {
					for credit += l.bytesPerStep; credit >= cost; credit -= cost {
						key := fmt.Sprint("updated/", l.size)
						puts++
						if puts%l.newEvery == 0 && live+cost <= liveMax {
							key, live = fmt.Sprint("live/", puts), live+cost
						}
						c.put(key, l.size)
						written += cost
					}
					c.watched = 0
					if l.watcherLag > 0 {
						c.watched = max(c.Revision()-l.watcherLag, c.CompactRevision()+1)
					}
					if total, _ := c.step(); total+int64(l.size) >= quota {
						t.Fatalf("NOSPACE after %v and %d compactions under %+v, with %d live bytes and a retention of %v",
							c.now, c.planned, l, live, retention)
					}
				}
			}
		})
	}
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

// The store is 72 to 85 % full when a large part of it is deleted, at once or in batches. Some members then restart.
func TestDeletionStaysRevertibleUntilItsSpaceIsNeeded(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(max(*seeds, longtest.Pick(4, 20))) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			c := newCluster(t, 0, quota)
			size, keys := []int{1500, 4000, 10_000, 30_000}[random.IntN(4)], 0
			key := func(i int) []byte { return fmt.Appendf(nil, "k%06d", i) }
			for total, goal := int64(0), quota*(72+random.Int64N(14))/100; total < goal; total, _ = c.step() {
				for range quota / 200 / size {
					c.put(string(key(keys)), size)
					keys++
				}
			}
			before, deleted := c.Revision(), keys*(30+random.IntN(70))/100
			for i, batch := 0, []int{deleted, 20}[random.IntN(2)]; i < deleted; i += batch {
				_, err := c.DeleteRange(&wire.DeleteRangeRequest{Key: key(i), RangeEnd: key(i + batch)})
				check(t, err)
				c.step()
			}
			if random.IntN(2) == 0 {
				c.voters[0].core = core{}
			}
			for range 50 {
				c.put("heartbeat", 10)
				c.step()
			}
			if c.planned > 0 {
				t.Fatalf("revision %d is compacted; the deletion began after %d", c.CompactRevision(), before)
			}
			c.noSpace = random.IntN(3) == 0
			for range 100 {
				if !c.noSpace {
					c.put("burst", quota/200)
				}
				if total, _ := c.step(); total >= quota {
					t.Fatalf("the quota is reached after %d compactions", c.planned)
				}
			}
			if c.CompactRevision() <= before {
				t.Errorf("the deletion is not compacted; NOSPACE: %t", c.noSpace)
			}
		})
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
