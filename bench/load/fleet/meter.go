package fleet

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"sluice/bench/process"
)

// scrapeTimeout is short, because a phase cannot end during a scrape.
const scrapeTimeout = 2 * time.Second

// meter reads the CPU time and anonymous memory of the members, and the generator's CPU time.
type meter struct {
	last      map[string]reading // by client URL; it stands in for a reading that fails
	estimated bool               // memory came from the metrics
	unread    error              // why a member could not be read
}

type reading struct{ cpuSeconds, anonymousBytes float64 }

// read returns the CPU time so far and the present memory. started says that the members are child processes.
func (m *meter) read(ctx context.Context, daemons []*process.Daemon, started bool) (u Usage) {
	for _, d := range daemons {
		r, err := reading{}, errors.ErrUnsupported
		if started {
			r, err = readProcess(d.PID())
		}
		if err != nil {
			r, err = scrape(ctx, d)
			m.estimated = m.estimated || err == nil
		}
		if err == nil {
			m.last[d.Client] = r
		} else if ctx.Err() == nil {
			m.unread = fmt.Errorf("member %s: %w", d.Name, err)
		}
		r = m.last[d.Client]
		u.CPU += r.cpuSeconds
		u.Anonymous += r.anonymousBytes / (1 << 20)
		u.Largest = max(u.Largest, r.anonymousBytes/(1<<20))
	}
	var own syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &own) // fails only for invalid arguments
	u.GeneratorCPU = time.Duration(own.Utime.Nano() + own.Stime.Nano()).Seconds()
	u.Stolen = float64(process.ReadTicks().Stolen) / 100 // ticks of 10 ms
	return u
}

func readProcess(pid int) (reading, error) {
	memory, err := process.ReadMemory(pid)
	if err != nil {
		return reading{}, err
	}
	cpu, err := process.CPUTime(pid)
	return reading{cpu.Seconds(), float64(memory.Anonymous)}, err
}

// scrape reads a member's metrics. None gives anonymous memory, so it is estimated as the memory that the Go runtime
// holds, plus Sluice's value cache, which is outside the heap.
func scrape(ctx context.Context, d *process.Daemon) (reading, error) {
	ctx, cancel := context.WithTimeout(ctx, scrapeTimeout)
	defer cancel()
	metrics, err := d.Scrape(ctx)
	return reading{
		cpuSeconds: metrics["process_cpu_seconds_total"],
		anonymousBytes: metrics["go_memstats_sys_bytes"] - metrics["go_memstats_heap_released_bytes"] +
			metrics[`sluice_memory_used_bytes{owner="value-cache"}`],
	}, err
}

func (m *meter) notes() (notes []string) {
	if m.estimated {
		notes = append(notes, "CPU time is from the members' metrics, and anonymous memory is estimated from them.")
	}
	if m.unread != nil {
		notes = append(notes, fmt.Sprintf("CPU time and memory are incomplete: %v", m.unread))
	}
	return notes
}
