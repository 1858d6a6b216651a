// Package probe has what the memory, shapes and scale benchmarks share: it finds the two servers, waits for a member,
// and measures the CPU time and peak memory of its process. It needs Linux.
package probe

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"sluice/bench/process"
)

const sampleInterval = 5 * time.Millisecond

// Memory is the memory of a process, in bytes.
type Memory struct {
	Resident  int64
	Anonymous int64 // the part of Resident that is not mapped files
	Peak      int64 // the highest Resident since the process started, which the kernel tracks
}

// ReadMemory returns the current memory of a process.
func ReadMemory(pid int) (m Memory, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return m, err
	}
	for field, bytes := range map[string]*int64{"VmRSS:": &m.Resident, "RssAnon:": &m.Anonymous, "VmHWM:": &m.Peak} {
		_, rest, _ := strings.Cut(string(status), field)
		if _, err := fmt.Sscan(rest, bytes); err != nil {
			return m, fmt.Errorf("read %s of process %d: %w", field, pid, err)
		}
		*bytes <<= 10
	}
	return m, nil
}

// Usage is what a process used during one piece of work.
type Usage struct {
	Wall, CPU           time.Duration
	Resident, Anonymous int64 // peaks, in bytes
}

// Measure runs work and observes the member meanwhile. If the member exits, it cancels the work.
func Measure(ctx context.Context, d *process.Daemon, work func(context.Context) error) (u Usage, err error) {
	first, memoryErr := ReadMemory(d.PID())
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
		m, memoryErr := ReadMemory(d.PID())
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
