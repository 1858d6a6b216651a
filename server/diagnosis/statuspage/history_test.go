package statuspage

import (
	"testing"
	"time"

	"sluice/tracing"
	"sluice/tracing/metrics"
)

func TestMetersUnderTheOldLeaderAreForgottenButNotItsCalls(t *testing.T) {
	h := history{metrics: metrics.New(false), cpu: tracing.NewCPUMeter()}
	h.uptime = func() time.Duration { return 0 }
	for range 5 {
		h.sample()
	}
	h.metrics.LeaderChanges.Inc()
	h.sample()
	if len(h.readings) != 2 || len(h.records) != 6 {
		t.Errorf("%d readings and %d records are left, want 2 and 6", len(h.readings), len(h.records))
	}
}
