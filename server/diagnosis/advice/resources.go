package advice

import (
	"slices"

	"sluice/internal/gates"
)

const (
	// saturated is the utilization from which a disk, a stage or the CPUs count as fully used.
	saturated = 0.8
	// starved is the share of the time without a CPU from which a member counts as starved.
	starved = 0.5
)

func (m *Meters) busy(stage string) float64 { return ratio(m.Stages[stage].Batches.Seconds, m.Seconds) }

func (m *Meters) diskBusy() float64 { return ratio(m.Stages["persist"].Disk.Seconds, m.Seconds) }

// sync returns the mean time of a WAL write and sync.
func (m *Meters) sync() float64 { return m.Stages["persist"].Disk.mean() }

// databaseBehind returns the share of the time in which the apply stage waits for the database writer.
func (m *Meters) databaseBehind() float64 {
	return ratio(m.Gates[gates.SealedBuffers].Closed, m.Seconds)
}

func (m *Meters) cpuUsed() float64 {
	return ratio(m.CPU.Used.Seconds(), m.CPU.Wall.Seconds()*float64(m.CPU.Procs))
}

// crowdedOut reports whether a member waits for a CPU far longer than it runs.
func (m *Meters) crowdedOut() bool { return m.CPU.RunQueue > 15*m.CPU.Used || m.Crowded > 1.5 }

// starvedWhilePaused reports whether other programs have left a member so little time that its ticks stopped. A process
// that is really stopped does not wait for a CPU meanwhile.
func (m *Meters) starvedWhilePaused() bool {
	share, _ := m.CPU.Starved()
	return m.crowdedOut() && share >= 1-ratio(m.Paused.Seconds, m.Seconds)/4
}

// busiestStage considers the stages that only compute.
func (m *Meters) busiestStage() string {
	busiest := "apply"
	for _, stage := range []string{"replicate", "watch"} {
		if m.busy(stage) > m.busy(busiest) {
			busiest = stage
		}
	}
	return busiest
}

// cpuPressure is at least 1 for a member that is short of CPU time, or has a stage that fills its one core.
func cpuPressure(m Member) float64 {
	share, _ := m.Meters.CPU.Starved()
	return max(share/starved, m.Meters.cpuUsed()/saturated, m.Meters.busy(m.Meters.busiestStage())/saturated)
}

// ownCPU returns the part of a machine, which they may share, or of a CPU limit that the members themselves use.
func (c *cluster) ownCPU() (used float64) {
	for _, m := range c.members {
		used += m.Meters.cpuUsed() + ratio(m.Meters.CPU.Throttled.Seconds(), m.Meters.CPU.Wall.Seconds())
	}
	return used
}

// quorumWait returns the mean time for which the leader waits for the others after its own sync.
func (c *cluster) quorumWait() float64 {
	_, wait := c.worst(func(m Member) float64 { return m.Meters.Quorum.mean() })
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
