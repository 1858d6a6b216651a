package rules

import (
	"slices"

	"sluice/server/report/counters"
)

const (
	// saturated is the utilization from which a disk, a stage or the CPUs count as fully used.
	saturated = 0.8
	// starved is the share of the time without a CPU from which a member counts as starved.
	starved = 0.5
)

// cpuPressure is at least 1 for a member that is short of CPU time, or has a stage that fills its one core.
func cpuPressure(m Member) float64 {
	share, _ := m.Meters.CPU.Starved()
	return max(share/starved, m.Meters.CPUUsed()/saturated, m.Meters.Busy(m.Meters.BusiestStage())/saturated)
}

// ownCPU returns the part of a machine, which they may share, or of a CPU limit that the members themselves use.
func (c *cluster) ownCPU() (used float64) {
	for _, m := range c.members {
		used += m.Meters.CPUUsed() + counters.Ratio(m.Meters.CPU.Throttled.Seconds(), m.Meters.CPU.Wall.Seconds())
	}
	return used
}

// quorumWait returns the mean time for which the leader waits for the others after its own sync.
func (c *cluster) quorumWait() float64 {
	_, wait := c.worst(func(m Member) float64 { return m.Meters.Quorum.Mean() })
	return wait
}

// quorumAck returns the least time in which enough voters have lately acknowledged an entry, or 0 if that is unknown.
func (c *cluster) quorumAck() float64 {
	var acks []float64
	for _, m := range c.all {
		if !m.Learner && !m.Leader && m.Ack > 0 {
			acks = append(acks, m.Ack)
		}
	}
	slices.Sort(acks)
	if len(acks) == 0 {
		return 0
	}
	return acks[(len(acks)-1)/2]
}
