package advice

import (
	"fmt"

	"sluice/tracing"
)

const (
	// saturated is the utilization from which a disk, a stage or the CPUs count as fully used.
	saturated = 0.8
	// starved is the share of the time without a CPU from which a member counts as starved.
	starved = 0.5
	// A sync is slow in itself from slowSync seconds on, if it also takes as long as syncWakeUps wake-ups. Shorter
	// ones may consist of waits for a CPU.
	slowSync    = 4e-3
	syncWakeUps = 6
)

func (m *Meters) busy(stage string) float64 { return ratio(m.Stages[stage].Batches.Seconds, m.Seconds) }

func (m *Meters) diskBusy() float64 { return ratio(m.Stages["persist"].Disk.Seconds, m.Seconds) }

// wakeUp estimates how long a goroutine waits for a CPU, from the mailbox of a stage that never waits for I/O.
func (m *Meters) wakeUp() float64 {
	return max(m.Mailboxes["replicate-intake"].mean(), m.Mailboxes["replicate-peers"].mean())
}

// elections reports requests that have waited for a leader.
func (c *cluster) elections() *Advice {
	share := ratio(c.total("no-leader").Wait+c.total("leader-change").Wait, c.requests.Seconds)
	if share < 2*significant {
		return nil
	}
	return &Advice{
		Bottleneck: Leader,
		Summary:    "Requests have waited for a leader. No setting will help: see the members' logs for the cause.",
		Evidence:   []string{fmt.Sprintf("Waiting for a leader took %s of the request time.", percent(share))},
	}
}

// resource returns the disk, CPU or network that is the limit, or nil. A starved process also sees slow syncs and slow
// peers, so the CPU goes before all but a plainly slow disk.
func (c *cluster) resource() *Advice {
	for _, rule := range []func() *Advice{
		func() *Advice {
			return c.disk(func(m *Meters) float64 { return max(slowSync, syncWakeUps*m.wakeUp()) })
		},
		c.cpu,
		func() *Advice { return c.disk(func(*Meters) float64 { return 0 }) },
		c.stage,
		c.network,
	} {
		if a := rule(); a != nil {
			return a
		}
	}
	return nil
}

// disk reports a disk that writes wait for, if its syncs take at least syncMin.
func (c *cluster) disk(syncMin func(*Meters) float64) *Advice {
	latency := c.writes.mean()
	if c.writes.Seconds < 2*significant*c.requests.Seconds {
		return nil
	}
	m, sync := c.worst(func(m Member) float64 {
		sync, busy := m.Meters.Stages["persist"].Disk.mean(), m.Meters.diskBusy()
		// If a sync takes longer than a write, the quorum does not wait for this member.
		if sync < syncMin(m.Meters) || sync > 1.25*latency || sync < latency/3 && busy < saturated {
			return 0
		}
		return sync
	})
	if sync > 0 {
		wal := m.Meters.Stages["persist"]
		return diskAdvice(m,
			fmt.Sprintf("A WAL write and sync on %s takes %s on average; a write request takes %s.",
				m.Name, duration(sync), duration(latency)),
			fmt.Sprintf("The WAL waits for the disk %s of the time, with %.1f entries per sync.",
				percent(m.Meters.diskBusy()), wal.Items/wal.Disk.Count))
	}
	m, closed := c.worst(func(m Member) float64 {
		return ratio(m.Meters.Gates["sealed-buffers"].Closed, m.Meters.Seconds)
	})
	if closed < 2*significant {
		return nil
	}
	return diskAdvice(m, fmt.Sprintf("The apply stage on %s waits for the database writer %s of the time.",
		m.Name, percent(closed)))
}

func diskAdvice(m Member, evidence ...string) *Advice {
	return &Advice{
		Bottleneck: Disk, Evidence: evidence,
		Summary: "The disk of " + m.Name + " is the limit. No setting will help: use a faster or dedicated disk.",
	}
}

// cpu reports a member that is short of CPU time.
func (c *cluster) cpu() *Advice {
	used := func(m Member) float64 {
		return ratio(m.Meters.CPU.Used.Seconds(), m.Meters.CPU.Wall.Seconds()*float64(m.Meters.CPU.Procs))
	}
	m, pressure := c.worst(func(m Member) float64 {
		share, _ := m.Meters.CPU.Starved()
		return max(share/starved, used(m)/saturated)
	})
	if pressure < 1 {
		return nil
	}
	share, cause := m.Meters.CPU.Starved()
	why, remedy := "ready to run but waiting for a CPU", "add cores, or move other work off the machine"
	switch cause {
	case tracing.VerdictThrottled:
		why, remedy = "throttled by its cgroup", "raise the container's CPU limit"
	case tracing.VerdictGC:
		why, remedy = "held up by garbage collection", "add cores, or raise GOGC or GOMEMLIMIT"
	}
	return &Advice{
		Bottleneck: CPU, Summary: "The CPU of " + m.Name + " is the limit. No setting will help: " + remedy + ".",
		Evidence: []string{fmt.Sprintf("%s was %s %s of the time, and used %s of its %d CPUs.",
			m.Name, why, percent(share), percent(used(m)), m.Meters.CPU.Procs)},
	}
}

// stage reports a stage that keeps its one core busy.
func (c *cluster) stage() *Advice {
	for _, stage := range []string{"apply", "replicate", "watch"} {
		if m, busy := c.worst(func(m Member) float64 { return m.Meters.busy(stage) }); busy >= saturated {
			return &Advice{
				Bottleneck: CPU,
				Summary:    "The speed of one CPU core on " + m.Name + " is the limit. No setting will help.",
				Evidence: []string{
					fmt.Sprintf("The %s stage, which runs on one core, is busy %s of the time.", stage, percent(busy)),
				},
			}
		}
	}
	return nil
}

// network reports a leader that waits for its peers for longer than their disks explain.
func (c *cluster) network() *Advice {
	leader, wait := c.worst(func(m Member) float64 { return m.Meters.Quorum.mean() })
	if wait < 1e-3 || wait < c.writes.mean()/4 || c.writes.Seconds < 2*significant*c.requests.Seconds {
		return nil
	}
	summary := "The network between the members is the limit."
	if len(c.unmetered) > 0 {
		summary = "The network between the members, or a member without meters, is the limit."
	}
	return &Advice{
		Bottleneck: Network,
		Summary:    summary + " No setting will help, but more concurrent requests raise throughput.",
		Evidence: []string{fmt.Sprintf("After its own sync, %s waits %s for a quorum; a write request takes %s.",
			leader.Name, duration(wait), duration(c.writes.mean()))},
	}
}
