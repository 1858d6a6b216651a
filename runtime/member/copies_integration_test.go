//go:build integration || long

package member

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"sluice/tests/testkit/longtest"
)

func TestCopiesOfDifferentMomentsNeverServeDifferentData(t *testing.T) {
	for seed := range uint64(max(*copySeeds, longtest.Pick(8, 40))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 0))
			n := []int{3, 3, 3, 5}[seed%4]
			withCopies(t, n, func(c *copies) {
				order := random.Perm(n)
				for _, i := range order {
					for range max(random.IntN(4)-1, 0) {
						c.elect()
					}
					c.change(random, 12)
					c.take(i)
				}
				c.goBack()
				if seed%3 == 0 { // otherwise the later copies start later, which is when the histories part
					order = random.Perm(n)
				}
				for _, i := range order {
					c.start(i)
					if random.IntN(8) > 0 { // otherwise it starts together with the next one
						c.watch(15 * time.Second)
						c.change(random, 24)
					}
				}
				c.watch(15 * time.Second)
				c.change(random, 3)
				c.compare()
				if serving := c.serving(); len(serving) <= n/2 {
					c.t.Errorf("only the members %v serve: %s", serving, c.cause())
				}
			})
		})
	}
}
