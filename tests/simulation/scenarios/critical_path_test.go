//go:build integration || long

package scenarios

import (
	"fmt"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/longtest"
)

func TestTheCriticalPathRunsThroughTheSyncThatAPutWaitedFor(t *testing.T) {
	type millis = []time.Duration
	for name, c := range map[string]struct {
		syncs         millis // by member, the leader first
		rtt           time.Duration
		through, want int
	}{
		"the faster follower":          {millis{1, 150, 300}, 1, 0, 1},
		"without a verdict":            {millis{1, 30, 60}, 1, 0, 1},
		"a long link":                  {millis{1, 1, 600}, 120, 0, 1},
		"less than a round trip apart": {millis{1, 150, 200}, 120, 0, 1},
		"not the slow leader":          {millis{150, 1, 25}, 1, 1, 2},
		"the leader":                   {millis{150, 1, 300}, 1, 1, 0},
		"the called leader":            {millis{200, 100, 300}, 1, 0, 0},
		"not the called leader":        {millis{100, 150, 300}, 1, 0, 1},
		"the called follower":          {millis{1, 150, 300}, 1, 1, 1},
		"a majority before the called": {millis{1, 150, 30}, 1, 1, 2},
		"the called follower far away": {millis{1, 50, 100}, 120, 1, 1},
		"not the called follower":      {millis{150, 100, 300}, 1, 1, 0},
		"five":                         {millis{1, 1, 150, 300, 450}, 1, 0, 2},
		"five slow ones":               {millis{50, 120, 150, 180, 450}, 1, 0, 2},
		"five through a follower":      {millis{1, 1, 300, 150, 450}, 1, 1, 3},
		"five far apart":               {millis{1, 20, 60, 100, 140}, 120, 0, 2},
	} {
		for _, samples := range []int{sampleAll, 0} {
			if !longtest.Includes(name, "the faster follower", "the called follower far away") {
				continue
			}
			t.Run(fmt.Sprint(name, "/", samples), func(t *testing.T) {
				p := tracedPlan(len(c.syncs), samplingFlag(samples))
				if samples == 0 {
					p.flags = append(p.flags, "--trace-slow=1ms")
				}
				bubble.Test(t, func(t *testing.T) {
					scene := startTraced(t, p)
					members := scene.leaderFirst()
					scene.addDelay(c.rtt*time.Millisecond/2 - tracedDelay/2)
					for i, m := range members {
						m.Disk.SetLatency(c.syncs[i] * time.Millisecond)
					}
					trace := scene.tracePut(members[c.through])
					path := trace.CriticalPath()
					for i, m := range members {
						got := path[trace.Longest(m.Name, "fsync").ID]
						if i == c.want && got < c.syncs[i]*time.Millisecond*9/10 || i != c.want && got > 0 {
							t.Errorf("%v of the path are in the sync of %s", got, m.Name)
						}
					}
					if err := trace.Check(); err != nil || t.Failed() {
						t.Errorf("shape: %v\n%v", err, trace)
					}
				})
			})
		}
	}
}
