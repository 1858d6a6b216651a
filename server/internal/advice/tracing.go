package advice

import (
	"fmt"
	"strings"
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
	if rate, known := value(samplingRate, m); known && m.Tracing {
		return float64(rate) / perMillion
	}
	return 0
}

// tracingCost recommends a lower sampling rate when the members themselves use up the CPU. Every member records spans
// for a sampled write, so the member that samples need not be the one that is short of CPU time.
func (c *cluster) tracingCost() *Advice {
	m, share := c.worst(sampled)
	if share*perMillion < costlyRate || c.requests.Count < costlyRequestsMin*c.seconds ||
		c.resource() != CPU || !c.usesItsCPU() {
		return nil
	}
	cpu := c.largest()
	if cpu == nil || !strings.Contains(cpu.Summary, "CPU time on") { // otherwise certain calls use it up
		return nil
	}
	return &Advice{
		Bottleneck: Setting, Setting: samplingRate, Recommended: fmt.Sprint(cheapRate), Evidence: cpu.Evidence,
		Summary: fmt.Sprintf("The CPU is the limit, and %s=%s adds to the load. Set it to %d, or one request in %d.",
			samplingRate, m.Settings[samplingRate], cheapRate, perMillion/cheapRate),
	}
}

// tracingNote says which members trace enough to affect a measurement, or returns "".
func (c *cluster) tracingNote() string {
	var names []string
	for _, m := range c.members {
		if sampled(m)*perMillion > cheapRate {
			names = append(names, m.Name)
		}
	}
	if names == nil {
		return ""
	}
	_, share := c.worst(sampled)
	return fmt.Sprintf("Tracing is on for %s of the requests on %s, which costs CPU time.",
		percent(share), strings.Join(names, ", "))
}
