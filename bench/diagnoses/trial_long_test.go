//go:build long

package diagnoses

import (
	"slices"
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// The delay is long enough to stand out on a busy machine.
func TestSlowDiskThatCompletesTheQuorumIsNamed(t *testing.T) {
	p := plan{
		fault: slowDisk, members: 3, endpoints: []int{0, 1, 2}, clients: 1, workload: "writes",
		syncs: []time.Duration{0, 700 * time.Millisecond, 700 * time.Millisecond},
	}
	c, ctx := &cluster{plan: p}, t.Context()
	defer func() { testkit.Check(t, c.stop()) }()
	testkit.Check(t, c.start(ctx, Config{Program: testkit.Sluice(t), Etcdctl: need.Oracle(t).Etcdctl}))
	client, err := c.connect("", p.endpoints...)
	testkit.Check(t, err)
	_, err = c.tune(ctx, everyone, "trace-slow=600ms")
	testkit.Check(t, err)
	(&injection{cluster: c}).setSyncs(p.syncs)
	o := outcome{since: time.Now(), during: experience{slow: time.Second}}
	for range 20 { // until the traces have arrived
		for range 2 * p.members {
			_, err := client.Do(ctx, put(0))
			testkit.Check(t, err)
		}
		testkit.Check(t, c.diagnose(ctx, &o))
		if !slices.ContainsFunc(tools, func(tool string) bool { return o.scores[tool] != right }) {
			return
		}
	}
	t.Error(o.text(true))
}
