package tracer

import (
	"io/fs"
	"math"
	"os"
	goruntime "runtime"
	gometrics "runtime/metrics"
	"sync"
	"syscall"
	"time"

	"sluice/tracing"
)

// CPU is a reading of the process's cumulative CPU counters. Subtract two readings to measure an interval.
// A counter that the system does not provide stays 0.
type CPU struct {
	Wall      time.Duration `json:"wall_ns"`      // elapsed time
	Used      time.Duration `json:"used_ns"`      // user and system CPU time
	RunQueue  time.Duration `json:"run_queue_ns"` // runnable threads waiting for a core, summed over threads
	Scheduler time.Duration `json:"scheduler_ns"` // runnable goroutines waiting for a thread, estimated from samples
	Throttled time.Duration `json:"throttled_ns"` // stopped by a cgroup CPU limit, summed over cores
	GC        time.Duration `json:"gc_ns"`        // garbage collection, without work done on idle cores
	GCStall   time.Duration `json:"gc_stall_ns"`  // the part of GC that blocks goroutines: pauses and assists
	Procs     int           `json:"procs"`        // GOMAXPROCS; not a counter
}

// Sub returns the counters for the interval from an earlier reading to c.
func (c CPU) Sub(earlier CPU) CPU {
	return CPU{
		Wall: c.Wall - earlier.Wall, Used: c.Used - earlier.Used, RunQueue: c.RunQueue - earlier.RunQueue,
		Scheduler: c.Scheduler - earlier.Scheduler, Throttled: c.Throttled - earlier.Throttled,
		GC: c.GC - earlier.GC, GCStall: c.GCStall - earlier.GCStall, Procs: c.Procs,
	}
}

// Starved estimates the share of an interval, from 0 to 1, in which the process had work and no CPU to run it on.
// It also returns the main cause: VerdictCPU, VerdictThrottled or VerdictGC. c must be the result of Sub.
func (c CPU) Starved() (share float64, cause string) {
	if c.Wall <= 0 {
		return 0, VerdictCPU
	}
	lost := c.lost()
	return min(float64(lost.total())/float64(c.Wall), 1), lost.cause()
}

// cpuLoss is elapsed time lost to each cause of CPU starvation. The causes overlap: a throttled process, or one that
// is busy collecting garbage, also sees scheduler delay.
type cpuLoss struct{ scheduler, throttled, gc time.Duration }

func (l cpuLoss) total() time.Duration { return max(l.scheduler, l.throttled, l.gc) }

func (l cpuLoss) cause() string {
	switch total := l.total(); {
	case l.throttled > 0 && 2*l.throttled >= total:
		return VerdictThrottled
	case l.gc > 0 && 5*l.gc >= 2*total: // the runtime limits the collector to about half of the CPU
		return VerdictGC
	}
	return VerdictCPU
}

// lost converts an interval's counters, which are summed over threads, to elapsed time. The runtime reports a
// collection when it ends, so the loss to garbage collection can exceed the interval.
func (c CPU) lost() cpuLoss {
	procs := time.Duration(max(c.Procs, 1))
	// Goroutines wait for a thread only while all GOMAXPROCS threads are busy.
	scheduler := c.elapsed(c.RunQueue) + min(c.elapsed(c.Scheduler), c.Used/procs)
	gc := max(c.GCStall, c.GC/procs)
	if c.RunQueue > 0 { // the runtime counts time spent waiting for a core as collector time
		gc = time.Duration(float64(gc) * float64(c.Used) / float64(c.Used+c.RunQueue))
	}
	return cpuLoss{scheduler: min(scheduler, c.Wall), throttled: min(c.Throttled, c.Wall), gc: gc}
}

// elapsed divides a sum of waits by the average number of tasks that were running or waiting, if that exceeds one.
func (c CPU) elapsed(waits time.Duration) time.Duration {
	if demand := waits + c.Used; demand > c.Wall {
		return time.Duration(float64(waits) * float64(c.Wall) / float64(demand))
	}
	return waits
}

// schedulerSampling is how many goroutine wake-ups each sample in /sched/latencies:seconds stands for.
const schedulerSampling = 8

const (
	// idleUsedMax is the CPU time after which even a lazy reading takes the threads' counters. It bounds the old waits
	// that a late reading finds, and could mistake for the cause of a pause.
	idleUsedMax = 100 * time.Millisecond
	// idleKernelEvery is the longest time for which a lazy reading repeats the threads' counters.
	idleKernelEvery = 5 * time.Second
)

// Positions in CPUMeter.samples.
const (
	sampleLatencies = iota
	sampleGC
	sampleGCIdle
	sampleGCAssist
	sampleGCPause
)

// CPUMeter reads the process's CPU counters. A reading opens one small file per thread, so take readings
// periodically and never per request. It is safe for concurrent use and needs no closing.
type CPUMeter struct {
	mu         sync.Mutex // guards all fields
	kernel     kernelCounters
	samples    []gometrics.Sample
	latencies  []uint64 // bucket counts at the previous reading
	scheduler  time.Duration
	previous   CPU           // the previous reading
	kernelAt   time.Duration // when the threads' counters were last read
	kernelUsed time.Duration // the CPU time used until then
}

// NewCPUMeter returns a meter for this process.
func NewCPUMeter() *CPUMeter { return newCPUMeter(os.DirFS("/")) }

func newCPUMeter(root fs.FS) *CPUMeter {
	return &CPUMeter{kernel: kernelCounters{root: root}, samples: []gometrics.Sample{
		sampleLatencies: {Name: "/sched/latencies:seconds"},
		sampleGC:        {Name: "/cpu/classes/gc/total:cpu-seconds"},
		sampleGCIdle:    {Name: "/cpu/classes/gc/mark/idle:cpu-seconds"},
		sampleGCAssist:  {Name: "/cpu/classes/gc/mark/assist:cpu-seconds"},
		sampleGCPause:   {Name: "/cpu/classes/gc/pause:cpu-seconds"},
	}}
}

// Read returns the current counters.
func (m *CPUMeter) Read() CPU {
	c, _ := m.read(false)
	return c
}

// Limit returns the process's CPU limit in cores as of the last reading, or 0 if it has none.
func (m *CPUMeter) Limit() float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.kernel.cores
}

// Sample is Read for periodic use. While the process is idle, RunQueue can be a few seconds old.
func (m *CPUMeter) Sample() CPU {
	c, _ := m.read(true)
	return c
}

// read also returns the longest sampled wait of a goroutine since the previous reading. If lazy is set and the process
// is idle, it repeats the threads' recent counters: reading them would be a third of an idle member's CPU time.
func (m *CPUMeter) read(lazy bool) (c CPU, longest time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c = CPU{Wall: time.Duration(tracing.Clock()), Procs: goruntime.GOMAXPROCS(0)}
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) == nil {
		c.Used = time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	if lazy && !m.kernelDue(c) {
		c.RunQueue, c.Throttled = m.previous.RunQueue, m.kernel.readThrottled(c.Wall)
	} else {
		c.RunQueue, c.Throttled = m.kernel.read(c.Wall)
		m.kernelAt, m.kernelUsed = c.Wall, c.Used
	}
	gometrics.Read(m.samples)
	longest = m.addLatencies()
	c.Scheduler = m.scheduler
	c.GC = m.duration(sampleGC) - m.duration(sampleGCIdle)
	c.GCStall = m.duration(sampleGCAssist) + m.duration(sampleGCPause)/time.Duration(c.Procs)
	m.previous = c
	return c, longest
}

// kernelDue reports whether the process has worked since the threads' counters were read, or they are old.
func (m *CPUMeter) kernelDue(now CPU) bool {
	return now.Used-m.kernelUsed >= idleUsedMax || now.Wall-m.kernelAt >= idleKernelEvery
}

func (m *CPUMeter) duration(sample int) time.Duration {
	if v := m.samples[sample].Value; v.Kind() == gometrics.KindFloat64 {
		return time.Duration(v.Float64() * float64(time.Second))
	}
	return 0
}

// addLatencies adds the new samples of scheduler latency to the total, and returns the longest of them.
func (m *CPUMeter) addLatencies() (longest time.Duration) {
	v := m.samples[sampleLatencies].Value
	if v.Kind() != gometrics.KindFloat64Histogram {
		return 0
	}
	h := v.Float64Histogram()
	if m.latencies == nil {
		m.latencies = make([]uint64, len(h.Counts))
	}
	for i, count := range h.Counts {
		if added := count - m.latencies[i]; added > 0 {
			longest = time.Duration(math.Max(h.Buckets[i], 0) * float64(time.Second))
			m.scheduler += schedulerSampling * time.Duration(added) * longest
			m.latencies[i] = count
		}
	}
	return longest
}
