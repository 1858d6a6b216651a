package tracer

import (
	"slices"

	"sluice/internal/steps"
	"sluice/tracing/metrics"
)

// StepTimes returns sluice_request_part_seconds_total by step, without the samples of the last moment.
func (t *Tracer) StepTimes() []steps.Time {
	if t == nil {
		return nil
	}
	t.breakdown.flushing.Lock()
	defer t.breakdown.flushing.Unlock()
	var times []steps.Time
	for key, counter := range t.breakdown.series {
		step, state := key[0], key[1]
		i := slices.IndexFunc(times, func(t steps.Time) bool { return t.Name == step })
		if i < 0 {
			i, times = len(times), append(times, steps.Time{Name: step})
		}
		if state == "waiting" {
			times[i].Waiting = metrics.Value(counter)
		} else {
			times[i].Working = metrics.Value(counter)
		}
	}
	return times
}
