//go:build long

package operations

import (
	"fmt"
	"math/rand/v2"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
)

// Whichever members lose their disks, and in whatever order all start, no survivor serves beside a second cluster, lacks
// an acknowledged write while it serves, or is overwritten.
func TestNoSurvivorJoinsASecondCluster(t *testing.T) {
	t.Parallel()
	for seed := *firstLossSeed; seed < *firstLossSeed+*lossSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			l := &diskLoss{
				t: t, rng: rand.New(rand.NewPCG(seed, 0)),
				clients: map[*process.Daemon]*clientv3.Client{}, held: map[*process.Daemon]int64{},
			}
			l.lose(l.found())
			l.startAll()
			eventually(t, l.settled)
			l.checkSurvivorsAlone()
		})
	}
}
