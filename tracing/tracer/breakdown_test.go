package tracer

import (
	"math"
	"testing"
	"time"
)

func TestSampledPartsEstimateTheTimeOfAllRequests(t *testing.T) {
	const requests, family = 200_000, "sluice_request_part_seconds_total"
	ms := newMembers(t, func(c *Config) { c.Slow, c.Exporter = 0, nil })
	ms.metrics[0].RPC("unary", "etcdserverpb.KV", "Put")
	trip := ms.write(1, time.Millisecond)
	stream := trip
	stream.Method = "/etcdserverpb.Lease/LeaseKeepAlive"
	ms.tracers[0].Finish(&stream)
	ms.tracers[0].Finish(&trip)
	for part, micros := range map[string]float64{"queue": 5, "forward": 40, "fsync": 50, "quorum": 740, "apply": 20} {
		if got := 1e6 * ms.count(1, family, part); math.Abs(got-micros) > 0.001 {
			t.Errorf("%s took %v us, want %v", part, got, micros)
		}
	}
	for i := range requests {
		ms.tracers[0].Finish(&trip)
		if i%1000 == 0 {
			ms.tracers[0].breakdown.flush()
		}
	}
	// The standard deviation is about 1 %.
	if got := ms.sum(1, family) / (requests * time.Millisecond).Seconds(); got < 0.9 || got > 1.1 {
		t.Errorf("the estimate is %.3f of the true time", got)
	}
}
