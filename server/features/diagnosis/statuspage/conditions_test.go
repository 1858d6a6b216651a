package statuspage

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice/internal/condition"
	"sluice/server/report"
	"sluice/tests/testkit/bubble"
	"sluice/tracing/metrics"
)

func kinds(found []condition.Condition) (list []string) {
	for _, f := range found {
		list = append(list, string(f.Kind))
	}
	return list
}

// raised returns the series of sluice_condition that are not 0, by kind.
func raised(t *testing.T, p *Pipeline) map[string]float64 {
	t.Helper()
	families, err := p.cfg.Metrics.Registry().Gather()
	if err != nil {
		t.Fatal(err)
	}
	levels := map[string]float64{}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			if value := m.GetGauge().GetValue(); family.GetName() == "sluice_condition" && value != 0 {
				levels[m.GetLabel()[0].GetValue()] = value
			}
		}
	}
	return levels
}

func TestConditionsReachPeersUnchangedEvenIfTheirKindIsUnknown(t *testing.T) {
	var set condition.Set
	set.Report("test", condition.Kind("future").Bad("{member} has news.").See("news").Run("act").Private("Key k."))
	reporter := fake(func(c *Config) { c.Self, c.Conditions = 3, &set })
	reader := fake(func(c *Config) {
		c.Members = func() []Known { return []Known{{ID: 3}, {ID: 1}} }
		c.Ask = func(context.Context, uint64, []byte) ([]byte, error) {
			w := httptest.NewRecorder()
			reporter.ServePeer(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil))
			return w.Body.Bytes(), nil
		}
	})
	want := []condition.Condition{{
		Level: "bad", Kind: "future", Member: "3", Text: "a has news.", Commands: []string{"act"},
		Runbook: "docs/runbooks.md#news",
	}}
	var c report.Cluster
	if err := json.Unmarshal(get(reader, JSONPath).Body.Bytes(), &c); err != nil || !reflect.DeepEqual(c.Findings, want) {
		t.Errorf("%+v, %v", c.Findings, err)
	}
	if page := get(reporter, JSONPath).Body.String(); strings.Contains(page, "Key k") {
		t.Errorf("a metrics URL would name a key: %s", page)
	}
	if got := reporter.Report(t.Context()).Cluster.Findings; len(got) != 1 || got[0].Text != "a has news. Key k." {
		t.Errorf("the member's own report has %+v", got)
	}
}

func TestTheGaugeFollowsTheFindingsWithoutAskingPeers(t *testing.T) {
	var set condition.Set
	leader := uint64(3)
	p := fake(func(c *Config) {
		c.Conditions, c.Standing = &set, func() (uint64, uint64) { return leader, 7 }
		c.Ask = func(context.Context, uint64, []byte) ([]byte, error) {
			t.Error("a scrape has asked a peer")
			return nil, ErrForeign
		}
	})
	set.Report("test", condition.Backup.Warn("w"), condition.Volume.Bad("b"), condition.Volume.Warn("w"))
	leader = 0
	if got := raised(t, p); !reflect.DeepEqual(got, map[string]float64{"backup": 1, "volume": 2, "no-leader": 2}) {
		t.Error(got)
	}
	set.Clear("test")
	leader = 3
	if got := raised(t, p); len(got) > 0 {
		t.Error(got)
	}
}

func TestOnlyLastingPressureIsAFinding(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := fake(func(c *Config) { c.Conditions = new(condition.Set) })
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		go p.Run(ctx)
		load := func(d time.Duration, each func(*metrics.Metrics), want ...string) {
			t.Helper()
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
				each(p.cfg.Metrics)
			}
			if got := kinds(p.Cluster(ctx).Findings); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		healthy := func(m *metrics.Metrics) { m.Own.RaftQuorum.Add(60 * time.Millisecond) }
		strained := func(m *metrics.Metrics) { // too short for a finding of its own
			m.Own.RaftQuorum.Add(120 * time.Millisecond)
			m.Own.AppendsDropped.Inc()
		}
		load(20*time.Minute, healthy)
		load(4*time.Minute, strained)
		load(2*time.Minute, strained, "slow", "saturated")
		load(6*time.Minute, healthy)
	})
}
