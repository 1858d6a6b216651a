package replicate

import "testing"

// apply waits for the compactions among missed entries, and raises no NOSPACE for them.
func TestEntriesThatAreCommittedWhileApplyIsStalledCountAsMissed(t *testing.T) {
	for _, stalledTicks := range []int{3, 15} {
		c := newCluster(t, 3, func(s *Settings) { s.QuotaBytes = 1 << 20 })
		l := c.elect()
		l.slow = true
		for range 10 {
			l.put(c, missedBatchBytes)
		}
		c.tick(stalledTicks)
		missed := 0
		for len(l.work) > 0 {
			if l.work[0].batch.Missed {
				missed++
			}
			l.apply(c)
			c.run()
		}
		if stalled := stalledTicks > l.c.set.ElectionTicks; (missed > 0) != stalled {
			t.Errorf("after %d ticks, %d batches count as missed", stalledTicks, missed)
		}
	}
}
