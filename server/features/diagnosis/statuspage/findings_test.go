package statuspage

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice/internal/cause"
	"sluice/server/report"
	"sluice/server/report/counters"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing/tracer"
)

func TestGrowthIsForecastWithoutAnOpenPage(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		began := time.Now()
		p := fake(func(c *Config) {
			c.Database = func() counters.Reading {
				return counters.Reading{Size: int64(time.Since(began)/time.Second) << 20, Quota: 1200 << 20}
			}
			c.State = func() *report.Figures {
				size := int64(time.Since(began)/time.Second) << 20
				return &report.Figures{Store: report.Store{Size: size, InUse: size, Quota: 1200 << 20}}
			}
		})
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		go p.Run(ctx)
		wait.Advance(5 * time.Minute)
		if c := p.Cluster(ctx); len(c.Findings) > 0 || c.Members[0].Figures.Capacity.FullIn != 900 {
			t.Errorf("at a quarter of the quota: %+v, %+v", c.Findings, c.Members[0].Figures.Capacity)
		}
		wait.Advance(5 * time.Minute)
		c := p.Cluster(ctx)
		if len(c.Findings) != 1 || !strings.Contains(c.Findings[0].Text, "60 MiB a minute, which leaves 10 min") ||
			c.Advice.Bottleneck != cause.Capacity {
			t.Errorf("at half of the quota: %+v, %+v", c.Findings, c.Advice)
		}
	})
}

func TestDisconnectedMemberIsNotTakenForEtcd(t *testing.T) {
	p := fake(func(c *Config) {
		c.Members = func() []Known {
			return []Known{{ID: 1}, {ID: 2, Version: "etcd-3.7.3"}, {ID: 3, Failure: "connection refused"}}
		}
		c.Ask = func(context.Context, uint64, []byte) ([]byte, error) { return nil, ErrForeign }
	})
	c := p.Cluster(t.Context())
	if etcd, down := c.Members[1], c.Members[2]; etcd.Reach != report.Foreign || down.Reach != report.Silent ||
		down.Why != "connection refused" || len(c.Findings) != 1 {
		t.Errorf("%+v", c)
	}
}

// The reachable members have seen no error, but the clients of the missing one may have had nothing else.
func TestCallsThatAreNotCountedAreMentioned(t *testing.T) {
	for name, members := range map[string][]Known{
		"":     {{ID: 1, Name: "m1"}},
		"down": {{ID: 1, Name: "m1"}, {ID: 2, Name: "down", Failure: "connection refused"}},
		"etcd": {{ID: 1, Name: "m1"}, {ID: 2, Name: "etcd", Version: "etcd-3.7.3"}},
	} {
		p := fake(func(c *Config) {
			c.Tracer = tracer.NewTracer(tracer.Config{})
			c.Members = func() []Known { return members }
			c.Ask = func(context.Context, uint64, []byte) ([]byte, error) { return nil, ErrForeign }
		})
		calls := p.Cluster(t.Context()).Calls
		mentioned := calls.Notable() && strings.Contains(calls.Text, "Calls to "+name+" are not counted.")
		if mentioned != (name != "") || name == "" && calls.Notable() {
			t.Errorf("without the member %q: %+v", name, calls)
		}
	}
}
