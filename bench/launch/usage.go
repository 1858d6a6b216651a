package launch

import (
	"context"
	"errors"
	"time"

	"sluice/bench/process"
)

const sampleInterval = 5 * time.Millisecond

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
