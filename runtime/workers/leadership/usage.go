package leadership

import (
	"cmp"
	goruntime "runtime"
	"time"

	"github.com/prometheus/procfs"

	"sluice/tracing/tracer"
)

// coresMin is what a member is taken to get on a machine without idle cores, unless it has a lower limit.
const coresMin = 0.25

// Usage is a reading of a member's counters.
type Usage struct {
	CPU       time.Duration // of the process
	Throttled time.Duration // by its CPU limit
	Idle      time.Duration // of all cores of the machine
	Cores     float64       // the most that the process may use
	SentBytes float64       // to its peers
	// LogBytes is its WAL's bytes times the number of peers. On an overloaded link, SentBytes can stand still for seconds.
	LogBytes float64
}

// ProcessCPU returns a function that reads the CPU times of this process and its machine. It leaves the traffic at 0.
func ProcessCPU() func() Usage {
	meter := tracer.NewCPUMeter()
	return func() Usage {
		cpu := meter.Read()
		cores := float64(min(cpu.Procs, goruntime.NumCPU()))
		cores = min(cores, cmp.Or(meter.Limit(), cores))
		u := Usage{CPU: cpu.Used, Throttled: cpu.Throttled, Cores: cores}
		if proc, err := procfs.NewDefaultFS(); err == nil {
			stat, _ := proc.Stat() // without it, no core counts as idle
			u.Idle = time.Duration((stat.CPUTotal.Idle + stat.CPUTotal.Iowait) * float64(time.Second))
		}
		return u
	}
}

func (u Usage) loadSince(before Usage, elapsed time.Duration) resources {
	load := resources{
		Cores:          (u.CPU - before.CPU).Seconds() / elapsed.Seconds(),
		BytesPerSecond: max(u.SentBytes-before.SentBytes, u.LogBytes-before.LogBytes) / elapsed.Seconds(),
	}
	if u.Throttled > before.Throttled { // its bursts need the whole limit, whatever the mean
		load.Cores = max(load.Cores, u.Cores)
	}
	return load
}

// coresSince returns how many cores the process could have used.
func (u Usage) coresSince(before Usage, elapsed time.Duration) float64 {
	available := (u.CPU - before.CPU + u.Idle - before.Idle).Seconds() / elapsed.Seconds()
	return min(u.Cores, max(available, coresMin))
}
