//go:build integration || long

package replicate

import (
	"fmt"
	"testing"
)

// A stalled disk: everything joins one pending append, memory is what was proposed, and time, votes and
// reads go on. Afterwards all is there, in order.
func TestStalledDisk(t *testing.T) {
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			c := newCluster(t, n, nil)
			l := c.elect()
			l.stalled = true
			for i := uint64(1); i <= 20000; i += 2 {
				l.propose(c, i, i+1)
				if i%1000 == 1 {
					l.c.read(i)
					c.tick(1)
					if l.round != i {
						t.Fatalf("round %d is not answered", i)
					}
				}
			}
			if !l.c.standing.Leading {
				t.Error("leadership lost to a stalled disk")
			}
			if len(l.appends) > l.c.set.PersistCredits || len(l.c.appends) > 1 {
				t.Errorf("%d appends handed over, %d pending", len(l.appends), len(l.c.appends))
			}
			// One of three is enough slack to commit without this disk.
			if n == 1 && l.c.log.unapplied < 20000*entryOverhead {
				t.Errorf("%d bytes unapplied of 20000 entries", l.c.log.unapplied)
			}
			l.stalled = false
			c.run()
			c.tick(2)
			c.agree(upTo(20000))
			if l.c.appendBytes != 0 || l.c.log.unapplied != 0 {
				t.Errorf("%d bytes to append, %d to apply", l.c.appendBytes, l.c.log.unapplied)
			}
		})
	}
}
