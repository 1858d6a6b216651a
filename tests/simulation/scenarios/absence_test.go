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
	"sluice/tracing"
	"sluice/tracing/metrics"
)

func TestAReturningMemberDoesNotStretchTheTracesOfItsAbsence(t *testing.T) {
	for name, leave := range map[string]func(*tracedCluster, *member) (back func()){
		"restarted": func(c *tracedCluster, m *member) func() {
			c.stop(m)
			m.cfg.Metrics = metrics.New(false)
			return func() { c.start(m) }
		},
		"partitioned": func(c *tracedCluster, m *member) func() { c.net.Isolate(m.id()); return c.net.Heal },
	} {
		t.Run(name, func(t *testing.T) {
			dir, p := t.TempDir(), newPlan(1)
			p.members = 3
			bubble.Test(t, func(t *testing.T) {
				c := startTraced(t, dir, p, tracing.Config{Samples: 1_000_000, Spans: 10_000})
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
				back()
				put("back")
				wait.Advance(10 * time.Second)
				all := c.collector.requests()
				if len(all) != 8 {
					t.Errorf("%d traces", len(all))
				}
				for _, trace := range all {
					want := trace.Longest(members[1].name, "put").Attributes["key"] == "back"
					got := slices.ContainsFunc(trace, func(s traces.Span) bool { return s.Member == absent.name })
					if err := c.wholeOrMarked(trace); err != nil || got != want {
						t.Fatalf("spans of %s: %t; %v\n%v", absent.name, got, err, trace)
					}
				}
			})
		})
	}
}
