package statuspage

import (
	"testing"
	"time"

	"sluice/internal/steps"
	"sluice/server/report"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestMeanRequestCoversTheWindowAndNoLocks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := fake(nil)
		put := p.cfg.Metrics.RPC("unary", "etcdserverpb.KV", "Put").Took
		put.Add(time.Second)
		p.ring.Sample()
		wait.Advance(longWindow)
		put.Add(2 * time.Millisecond)
		p.cfg.Metrics.RPC("unary", "etcdserverpb.KV", "Range").Took.Add(4 * time.Millisecond)
		p.cfg.Metrics.RPC("unary", "v3lockpb.Lock", "Lock").Took.Add(time.Minute)
		c := p.Cluster(t.Context()) // the other members are older, and report no load
		if r := c.MeanRequest; r == nil || r.Count != 2 || round(r.Micros) != 3000 {
			t.Errorf("the mean request is %+v, want 2 of 3 ms", r)
		}
		if counts := c.Members[0].Figures.Latencies; counts.Total() != 3 || counts[11] != 1 {
			t.Errorf("the latencies since the start are %v", counts)
		}
	})
}

func TestMeanRequestLeavesOutOldFiguresAndTheHeadlineIsOneSentence(t *testing.T) {
	figures := func(seconds float64) *report.Figures {
		return &report.Figures{Writes: 5, Load: &steps.Load{Count: 1, Seconds: seconds}}
	}
	c := &report.Cluster{Leader: "1", Members: []report.Member{
		{Name: "m1", Reach: report.Live, Figures: figures(1)}, {Name: "m2", Reach: report.Foreign, Figures: figures(9)},
	}}
	fake(nil).assess(report.Report{Cluster: c})
	if r := c.MeanRequest; r.Count != 1 || r.Micros != 1e6 || c.Headline != "5 writes and 0 reads per second." {
		t.Errorf("the mean request is %+v, and the headline %q", r, c.Headline)
	}
}
