//go:build integration || long

package autocompact

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"sluice/stages/wire"
	"sluice/tests/testkit/longtest"
)

var seeds = flag.Int("seeds", 0, "number of generated loads; 0 is the default of the test's form")

// load is a phase of writes.
type load struct {
	size, bytesPerStep int
	newEvery           int // every n-th put creates a key, while the live data allows it
	watcherLag         int64
}

// Phases differ in their sizes and rates. Watchers lag, clients compact, and members have different quotas. Live data
// and the retention together take up to half of the smallest quota, counted with the space that bbolt wastes.
func TestQuotaIsNeverReachedAndEveryCompactionFreesSpace(t *testing.T) {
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

// The store is 72 to 85 % full when a large part of it is deleted, at once or in batches. Some members then restart.
func TestDeletionStaysRevertibleUntilItsSpaceIsNeeded(t *testing.T) {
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
