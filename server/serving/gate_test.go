package serving

import (
	"reflect"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/internal/gates"
	"sluice/tests/testkit/bubble"
	"sluice/tracing"
)

type joiningMember struct{ standingMember }

func (*joiningMember) Done() <-chan struct{} { return nil }

func TestWaitForReadinessIsMeteredAndTraced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ready := make(chan struct{})
		s := New(Config{Member: &joiningMember{}, Ready: ready, ElectionTimeout: time.Hour, Metrics: prometheus.NewRegistry()})
		time.AfterFunc(time.Second, func() { close(ready) })
		var got, want tracing.Trip
		want.Waited(gates.NotReady, tracing.Clock(), tracing.Clock()+int64(time.Second))
		err := s.awaitReady(t.Context(), 1, &got)
		if stats := s.Gate.Stats(); err != nil || !reflect.DeepEqual(got, want) || stats.Wait != time.Second {
			t.Errorf("error %v, gate %+v, trip %+v", err, stats, got)
		}
	})
}
