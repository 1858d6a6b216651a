package counters

import (
	"testing"
	"time"

	"sluice/internal/pacer"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

func TestQuietSecondsDoNotDiluteABurst(t *testing.T) {
	readings := []*Counters{{}}
	for _, writes := range []float64{1, 0, 5000, 6000, 2, 0} {
		readings = append(readings, readings[len(readings)-1].add(&Counters{Seconds: 1, Writes: metrics.Timing{Count: writes, Seconds: writes}}, 1))
	}
	if m := underLoad(readings); m.Seconds != 2 || m.Writes.Count != 11_000 {
		t.Errorf("%v writes in %v s, want 11000 in 2", m.Writes.Count, m.Seconds)
	}
}

func TestSecondWithAnySignOfLoadIsJudged(t *testing.T) {
	closed := func(gate string, seconds float64) *Counters {
		return &Counters{Gates: map[string]Gate{gate: {Closed: seconds}}}
	}
	for name, c := range map[string]struct {
		second *Counters
		judged bool
	}{
		"many quick requests": {&Counters{Writes: metrics.Timing{Count: 500, Seconds: 0.1}}, true},
		"a few slow ones":     {&Counters{Writes: metrics.Timing{Count: 2, Seconds: 5}}, true},
		"a closed gate":       {closed("flight-bytes", 0.9), true},
		"a moment at a gate":  {closed("flight-bytes", 0.01), false},
		"a paced job":         {closed(pacer.Gate, 0.9), false},
		"a lingering sync":    {closed("batch-persist-linger", 0.9), false},
	} {
		peak := &Counters{Seconds: 1, Writes: metrics.Timing{Count: 1000, Seconds: 10}}
		c.second.Seconds = 1
		if got := underLoad([]*Counters{{}, peak, peak.add(c.second, 1)}); (got.Seconds == 2) != c.judged {
			t.Errorf("%s: judged %v s", name, got.Seconds)
		}
	}
}

func TestSecondCountsAsFeltOrCrowdedOnlyIfThatIsClear(t *testing.T) {
	waits := func(n, seconds float64) *Counters {
		return &Counters{Writes: metrics.Timing{Count: n, Seconds: seconds}, Blame: map[string]float64{"fsync m1": seconds}}
	}
	cpu := func(used, runQueue time.Duration) *Counters {
		return &Counters{CPU: tracer.CPU{Wall: time.Second, Used: used, RunQueue: runQueue}}
	}
	for name, c := range map[string]struct {
		second        *Counters
		felt, crowded float64
	}{
		"many slow requests": {waits(100, 5), 1, 0},
		"a few":              {waits(10, 5), 0, 0},
		"many quick ones":    {waits(100, 0.5), 0, 0},
		"other programs":     {cpu(50*time.Millisecond, 2*time.Second), 0, 1},
		"own load":           {cpu(time.Second, 2*time.Second), 0, 0},
		"idle member":        {cpu(time.Millisecond, 100*time.Millisecond), 0, 0},
	} {
		c.second.Seconds = 1
		if got := underLoad([]*Counters{{}, c.second}); got.Felt["disk"] != c.felt || got.Crowded != c.crowded {
			t.Errorf("%s: felt for %v s, and crowded for %v s", name, got.Felt["disk"], got.Crowded)
		}
	}
}
