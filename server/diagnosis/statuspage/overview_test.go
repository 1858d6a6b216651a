package statuspage

import (
	"testing"
	"time"

	"sluice/internal/steps"
	"sluice/server/diagnosis/advice"
	"sluice/server/diagnosis/findings"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestMeanRequestCoversTheWindowAndNoLocks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := fake(nil)
		put := p.cfg.Metrics.RPC("unary", "etcdserverpb.KV", "Put").Took
		put.Add(time.Second)
		p.sampler.sample()
		wait.Advance(longWindow)
		put.Add(2 * time.Millisecond)
		p.cfg.Metrics.RPC("unary", "etcdserverpb.KV", "Range").Took.Add(4 * time.Millisecond)
		p.cfg.Metrics.RPC("unary", "v3lockpb.Lock", "Lock").Took.Add(time.Minute)
		c := p.Cluster(t.Context()) // the other members are older, and report no load
		if r := c.MeanRequest; r == nil || r.Count != 2 || round(r.Micros) != 3000 {
			t.Errorf("the mean request is %+v, want 2 of 3 ms", r)
		}
		if counts := c.Members[0].Figures.Latencies; buckets(counts).total() != 3 || counts[11] != 1 {
			t.Errorf("the latencies since the start are %v", counts)
		}
	})
}

func TestMeanRequestLeavesOutOldFigures(t *testing.T) {
	c := Cluster{Members: []Member{
		{Name: "m1", Reach: Live, Figures: &Figures{Load: &steps.Load{Count: 1, Seconds: 1}}},
		{Name: "m2", Reach: Late, Figures: &Figures{Load: &steps.Load{Count: 1, Seconds: 9}}},
		{Name: "m3", Reach: Foreign},
	}}
	if r := c.meanRequest(); r.Count != 1 || r.Micros != 1e6 {
		t.Errorf("the mean request is %+v", r)
	}
}

func TestHeadlineIsOneSentence(t *testing.T) {
	const load = "1.5k writes and 2 reads per second."
	disk := &advice.Advice{Bottleneck: advice.Disk, Headline: "The disk of m1 is the limit."}
	idle := &advice.Advice{Bottleneck: advice.Idle, Summary: "No."}
	clients := &advice.Advice{Bottleneck: advice.Clients, Summary: "No."}
	for want, c := range map[string]Cluster{
		"The disk of m1 is the limit.": {Advice: disk, Summary: load},
		load:                           {Advice: clients, Summary: load + " Calls in the last 60 s: 9."},
		"The cluster is idle.":         {Advice: idle, Summary: "The cluster is idle."},
		"":                             {Advice: disk, Findings: []findings.Finding{{Text: "There is no leader."}}},
	} {
		if got := c.headline(); got != want {
			t.Errorf("the headline is %q, want %q", got, want)
		}
	}
}
