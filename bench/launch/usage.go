package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"sluice/bench/process"
)

const sampleInterval = 5 * time.Millisecond

// Totals is what some processes have used together since they started. Their peaks need not have been at the same time.
type Totals struct {
	process.Memory
	CPU                  time.Duration
	Reads, Writes        int64 // system calls
	WrittenBytes         int64 // to the disk
	Switches, Timeslices int64
}

// ReadTotals fails if a process has exited.
func ReadTotals(daemons ...*process.Daemon) (sum Totals, _ error) {
	for _, d := range daemons {
		cpu, cpuErr := process.CPUTime(d.PID())
		memory, memoryErr := process.ReadMemory(d.PID())
		io, ioErr := process.ReadIO(d.PID())
		switches, switchesErr := process.Switches(d.PID())
		timeslices, timeslicesErr := process.Timeslices(d.PID())
		if err := cmp.Or(cpuErr, memoryErr, ioErr, switchesErr, timeslicesErr); err != nil {
			return sum, fmt.Errorf("read the counters of %s: %w", d.Name, err)
		}
		sum.CPU += cpu
		sum.Resident += memory.Resident
		sum.Anonymous += memory.Anonymous
		sum.Peak += memory.Peak
		sum.Reads += int64(io.SyscR)
		sum.Writes += int64(io.SyscW)
		sum.WrittenBytes += int64(io.WriteBytes)
		sum.Switches += switches
		sum.Timeslices += timeslices
	}
	return sum, nil
}

// Usage is what a process used during one piece of work.
type Usage struct {
	Wall, CPU           time.Duration
	Resident, Anonymous int64 // peaks, in bytes
}

// Measure runs work and observes the member meanwhile. If the member exits, it cancels the work.
func Measure(ctx context.Context, d *process.Daemon, work func(context.Context) error) (u Usage, err error) {
	first, memoryErr := process.ReadMemory(d.PID())
	before, err := process.CPUTime(d.PID())
	if err = errors.Join(err, memoryErr); err != nil {
		return u, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began, done := time.Now(), make(chan error, 1)
	go func() { done <- work(ctx) }()
	for finished := false; !finished; {
		select {
		case err = <-done:
			finished = true
		case <-time.After(sampleInterval):
		}
		m, memoryErr := process.ReadMemory(d.PID())
		if memoryErr != nil && !finished {
			cancel()
			<-done
			return u, memoryErr
		}
		if err = errors.Join(err, memoryErr); err != nil {
			return u, err
		}
		u.Resident, u.Anonymous = max(u.Resident, m.Resident), max(u.Anonymous, m.Anonymous)
		if m.Peak > first.Peak { // a new record is exact, unlike the samples
			u.Resident = max(u.Resident, m.Peak)
		}
	}
	after, err := process.CPUTime(d.PID())
	u.Wall, u.CPU = time.Since(began), after-before
	return u, err
}
