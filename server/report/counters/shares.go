package counters

import (
	"sluice/internal/gates"
)

// Ratio returns a/b, or 0 unless b is positive.
func Ratio(a, b float64) float64 {
	if b <= 0 {
		return 0
	}
	return a / b
}

// Busy returns the share of the time in which a stage has worked.
func (m *Counters) Busy(stage string) float64 {
	return Ratio(m.Stages[stage].Batches.Seconds, m.Seconds)
}

// DiskBusy returns the share of the time in which the WAL was written or synced.
func (m *Counters) DiskBusy() float64 { return Ratio(m.Stages["persist"].Disk.Seconds, m.Seconds) }

// Sync returns the mean time of a WAL write and sync.
func (m *Counters) Sync() float64 { return m.Stages["persist"].Disk.Mean() }

// DatabaseBehind returns the share of the time in which the apply stage waits for the database writer.
func (m *Counters) DatabaseBehind() float64 {
	return Ratio(m.Gates[gates.SealedBuffers].Closed, m.Seconds)
}

// CPUUsed returns the share of its cores that the member has used.
func (m *Counters) CPUUsed() float64 {
	return Ratio(m.CPU.Used.Seconds(), m.CPU.Wall.Seconds()*float64(m.CPU.Procs))
}

// CrowdedOut reports whether a member waits for a CPU far longer than it runs.
func (m *Counters) CrowdedOut() bool { return m.CPU.RunQueue > 15*m.CPU.Used || m.Crowded > 1.5 }

// StarvedWhilePaused reports whether other programs have left a member so little time that its ticks stopped. A process
// that is really stopped does not wait for a CPU meanwhile.
func (m *Counters) StarvedWhilePaused() bool {
	share, _ := m.CPU.Starved()
	return m.CrowdedOut() && share >= 1-Ratio(m.Paused.Seconds, m.Seconds)/4
}

// BusiestStage considers the stages that only compute.
func (m *Counters) BusiestStage() string {
	busiest := "apply"
	for _, stage := range []string{"replicate", "watch"} {
		if m.Busy(stage) > m.Busy(busiest) {
			busiest = stage
		}
	}
	return busiest
}
