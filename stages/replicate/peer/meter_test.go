package peer

import (
	"context"
	"fmt"
	"net/http/httptest"
	"testing"

	"sluice/tests/testkit/wait"
	"sluice/tracing/metrics"
)

func TestRemovedPeerLeavesNoSeries(t *testing.T) {
	metrics := metrics.New(false)
	series := func(id string) (names []string) {
		families, err := metrics.Registry().Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, family := range families {
			for _, metric := range family.GetMetric() {
				for _, label := range metric.GetLabel() {
					if label.GetValue() == id {
						names = append(names, family.GetName())
					}
				}
			}
		}
		return names
	}
	a := newNode(t, 0xa, func(c *Config, _ *httptest.Server) { c.Metrics = metrics.Peers })
	removed, staying := newNode(t, 0xb), newNode(t, 0xc)
	join(a, removed, staying)
	wait.Until(t, func(context.Context) error {
		if b, c := series("b"), series("c"); min(len(b), len(c)) < 3 {
			return fmt.Errorf("the peers have only the series %v and %v", b, c)
		}
		return nil
	})
	a.SetMembership(Membership{Members: []Member{a.member(), staying.member()}, Removed: []uint64{removed.id}})
	a.stop() // waits for the removed peer's goroutines
	if b, c := series("b"), series("c"); len(b) > 0 || len(c) < 3 {
		t.Errorf("the removed peer has the series %v, and the other one %v", b, c)
	}
}
