package tracer

import (
	"math"
	"testing"
	"time"

	"sluice/internal/steps"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestStepTimesAreThoseOfTheMetric(t *testing.T) {
	const family = "sluice_request_part_seconds_total"
	ms := newMembers(t, func(c *Config) { c.Slow, c.Exporter = 0, nil })
	ms.metrics[0].RPC("unary", "etcdserverpb.KV", "Put")
	ms.tracers[0].Finish(new(ms.write(1, time.Millisecond)))
	want, sum := ms.sum(1, family), 0.0
	times := map[string]steps.Time{}
	for _, step := range ms.tracers[0].StepTimes() {
		times[step.Name] = step
		sum += step.Waiting + step.Working
	}
	if math.Abs(sum-want) > 1e-12 || times["forward"].Waiting == 0 || times["apply"].Working == 0 {
		t.Errorf("the steps are %v, and the metric has %v in all", times, want)
	}
}

func TestOnlyExportedCallsAreAmongTheSlowestTraces(t *testing.T) {
	for name, exports := range map[string]bool{"with an exporter": true, "without one": false} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				ms := newMembers(t, func(c *Config) {
					if !exports {
						c.Exporter = nil
					}
				})
				ms.run(func() {
					ms.tracers[0].Finish(new(ms.write(7, 150*time.Millisecond)))
					wait.Advance(time.Second)
				})
				traces := ms.tracers[0].SlowestTraces()
				if exports && (len(traces) != 1 || traces[0].ID != ms.tracers[0].Slow()[0].Trace || traces[0].Seconds != 0.15) ||
					!exports && traces != nil {
					t.Errorf("the traces are %+v", traces)
				}
				if others := ms.tracers[1].SlowestTraces(); others != nil {
					t.Errorf("a member that only replicated the call has %+v", others)
				}
			})
		})
	}
}
