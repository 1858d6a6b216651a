//go:build integration || long

package scenarios

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/testkit"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/traces"
	"sluice/tests/testkit/wait"
)

func TestAReturningMemberDoesNotStretchTheTracesOfItsAbsence(t *testing.T) {
	for name, leave := range map[string]func(*tracedScene, *member) (back func()){
		"restarted": func(c *tracedScene, m *member) func() {
			c.stop(m)
			return m.start
		},
		"partitioned": func(c *tracedScene, m *member) func() { c.isolate(m); return c.heal },
	} {
		t.Run(name, func(t *testing.T) {
			p := tracedPlan(3, samplingFlag(sampleAll), "--trace-slow=0", "--trace-spans-per-second=10000")
			bubble.Test(t, func(t *testing.T) {
				c := startTraced(t, p)
				members := c.leaderFirst()
				kv, absent := pb.NewKVClient(c.connect(members[1])), members[2]
				put := func(key string) {
					for range 4 {
						time.Sleep(time.Second)
						_, err := kv.Put(t.Context(), &pb.PutRequest{Key: []byte(key)})
						testkit.Check(t, err)
					}
				}
				back := leave(c, absent)
				put("away")
				wait.Advance(10 * tracedDelay) // the leader commits the last put after the follower
				back()
				put("back")
				wait.Advance(10 * time.Second)
				all := c.collector.requests()
				if len(all) != 8 {
					t.Errorf("%d traces", len(all))
				}
				for _, trace := range all {
					want := trace.Longest(members[1].Name, "put").Attributes["key"] == "back"
					got := slices.ContainsFunc(trace, func(s traces.Span) bool { return s.Member == absent.Name })
					if err := c.wholeOrMarked(trace); err != nil || got != want {
						t.Fatalf("spans of %s: %t; %v\n%v", absent.Name, got, err, trace)
					}
				}
			})
		})
	}
}
