package rules

import (
	"fmt"
	"strings"

	"sluice/internal/cause"
)

const (
	samplingRate = "distributed-tracing-sampling-rate"
	perMillion   = 1_000_000
	// At saturation, tracing cheapRate of the requests takes a negligible share of the CPU time, and costlyRate does not.
	cheapRate, costlyRate = perMillion / 100, perMillion / 10
	// A trace has a fixed cost. If fewer requests a second use up the CPU, tracing is a small part of their work.
	costlyRequestsMin = 500
)

// sampled returns the share of its requests that a member traces.
func sampled(m Member) float64 {
	if rate, _ := value(samplingRate, m); m.Tracing {
		return float64(rate) / perMillion
	}
	return 0
}

// tracingCost recommends a lower sampling rate when the members themselves use up the CPU. Every member records spans
// for a sampled write, so the member that samples need not be the one that is short of CPU time.
func (c *cluster) tracingCost() *diagnosis {
	m, share := c.worst(sampled)
	if share*perMillion < costlyRate || c.requests.Count < costlyRequestsMin*c.seconds ||
		c.resource() != cause.CPU || c.ownCPU() < 0.5 || c.useOf(c.suspects[0]) != anyWork {
		return nil
	}
	cpu := c.largest()
	if cpu.kind != cause.CPU {
		return nil
	}
	return &diagnosis{
		kind: cause.Setting, setting: samplingRate, recommended: fmt.Sprint(cheapRate), evidence: cpu.evidence,
		fact: stating("the CPU is the limit, and %s=%s adds to the load", samplingRate, m.Settings[samplingRate]),
		cure: fmt.Sprintf("Set it to %d, or one request in %d.", cheapRate, perMillion/cheapRate),
	}
}

// noteTracing says which members trace enough to affect a measurement.
func (c *cluster) noteTracing(d *diagnosis) {
	var names []string
	for _, m := range c.members {
		if sampled(m)*perMillion > cheapRate {
			names = append(names, m.Name)
		}
	}
	if names == nil {
		return
	}
	_, share := c.worst(sampled)
	d.note("Tracing is on for %s of the requests on %s, which costs CPU time.",
		percent(share), strings.Join(names, ", "))
}
