package life

import (
	"sync"
	"time"

	"sluice/bench/process"
)

const sampleInterval = 10 * time.Millisecond

// Usage is what the processes of one step used.
type Usage struct {
	CPU                          time.Duration
	ReadBytes, AnonymousBytesMax int64
}

// meter adds up the usage of processes. Unlike launch.Measure, it keeps the samples of a process that exits.
type meter struct {
	done     chan struct{}
	samplers sync.WaitGroup
	mu       sync.Mutex // guards total
	total    Usage
}

func newMeter() *meter { return &meter{done: make(chan struct{})} }

// watch samples a process from now until it exits or the meter stops.
func (m *meter) watch(pid int) {
	last, alive := sample(pid)
	m.samplers.Go(func() {
		for stopped := false; alive && !stopped; {
			select {
			case <-m.done:
				stopped = true
			case <-time.After(sampleInterval):
			}
			var now Usage
			now, alive = sample(pid)
			if alive {
				m.add(last, now)
				last = now
			}
		}
	})
}

func (m *meter) add(last, now Usage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.total.CPU += now.CPU - last.CPU
	m.total.ReadBytes += now.ReadBytes - last.ReadBytes
	m.total.AnonymousBytesMax = max(m.total.AnonymousBytesMax, now.AnonymousBytesMax)
}

func (m *meter) stop() Usage {
	close(m.done)
	m.samplers.Wait()
	return m.total
}

func sample(pid int) (_ Usage, alive bool) {
	cpu, cpuErr := process.CPUTime(pid)
	io, readErr := process.ReadIO(pid)
	memory, _ := process.ReadMemory(pid) // zero during an exec or an exit
	usage := Usage{CPU: cpu, ReadBytes: int64(io.ReadBytes), AnonymousBytesMax: memory.Anonymous}
	return usage, cpuErr == nil && readErr == nil
}
