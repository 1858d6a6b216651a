package tracer

import (
	"fmt"
	"math"
	goruntime "runtime"
	"testing"
	"testing/fstest"
	"time"
)

func TestStarvedShareAndCause(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		interval CPU
		share    float64
		cause    string
	}{
		"idle":                      {CPU{Procs: 2}, 0, VerdictCPU},
		"busy with cores to spare":  {CPU{Used: s, Procs: 8}, 0, VerdictCPU},
		"overloaded machine":        {CPU{Used: s, RunQueue: 3 * s, Procs: 2}, 0.75, VerdictCPU},
		"short waits on many cores": {CPU{Used: 49 * s, RunQueue: s, Procs: 64}, 0.02, VerdictCPU},
		"all threads busy":          {CPU{Used: 2 * s, Scheduler: 18 * s, Procs: 2}, 0.9, VerdictCPU},
		"bursts of wake-ups":        {CPU{Used: s / 5, Scheduler: 18 * s, Procs: 2}, 0.1, VerdictCPU},
		"quota":                     {CPU{Used: s / 5, RunQueue: s / 2, Throttled: 2 * s, Procs: 2}, 1, VerdictThrottled},
		"collector":                 {CPU{Used: 2 * s, GC: s, GCStall: s / 2, Procs: 2}, 0.5, VerdictGC},
		"collector without a core":  {CPU{Used: s / 5, RunQueue: 9 * s / 5, GC: s, Procs: 2}, 0.9, VerdictCPU},
	} {
		c.interval.Wall = s
		if share, cause := c.interval.Starved(); math.Abs(share-c.share) > 0.001 || cause != c.cause {
			t.Errorf("%s: got %.3f and %s, want %.3f and %s", name, share, cause, c.share, c.cause)
		}
	}
}

func setFiles(root fstest.MapFS, files map[string]string) {
	for name, text := range files {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
}

func TestRunQueueDelaySurvivesThreadExit(t *testing.T) {
	root := fstest.MapFS{}
	k := kernelCounters{root: root}
	setFiles(root, map[string]string{"proc/self/task/1/schedstat": "5 100 1\n", "proc/self/task/2/schedstat": "5 20 1\n"})
	if got, _ := k.read(0); got != 120 {
		t.Errorf("two threads: got %d, want 120", got)
	}
	delete(root, "proc/self/task/2/schedstat")
	setFiles(root, map[string]string{"proc/self/task/1/schedstat": "9 103 2\n", "proc/self/task/3/schedstat": "garbage"})
	if got, _ := k.read(1); got != 123 {
		t.Errorf("after one exited: got %d, want 123", got)
	}
}

func TestAnIdleProcessReadsTheKernelLessOften(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		used, age time.Duration // since the kernel's counters were read
		due       bool
	}{
		"idle":          {used: 99 * ms, age: 4900 * ms},
		"busy":          {used: 100 * ms, age: 100 * ms, due: true},
		"idle for long": {age: 5000 * ms, due: true},
	} {
		now := CPU{Wall: time.Hour, Used: time.Minute}
		m := CPUMeter{kernelUsed: now.Used - c.used, kernelAt: now.Wall - c.age}
		if got := m.kernelDue(now); got != c.due {
			t.Errorf("%s: due is %t", name, got)
		}
	}
}

func TestReadAlwaysReturnsCurrentKernelCounters(t *testing.T) {
	root := fstest.MapFS{}
	m := newCPUMeter(root)
	for _, want := range []time.Duration{100, 250} {
		setFiles(root, map[string]string{"proc/self/task/1/schedstat": fmt.Sprintf("5 %d 1\n", want)})
		m.previous.Used = time.Hour // as if idle
		if got := m.Read().RunQueue; got != want {
			t.Errorf("run-queue delay is %d, want %d", got, want)
		}
	}
}

func TestALazyReadingRepeatsTheRunQueueDelay(t *testing.T) {
	root := fstest.MapFS{}
	setFiles(root, map[string]string{"proc/self/task/1/schedstat": "5 100 1\n"})
	m := newCPUMeter(root)
	m.Read()
	setFiles(root, map[string]string{"proc/self/task/1/schedstat": "5 250 1\n"})
	m.previous.Used, m.kernelAt = time.Hour, time.Hour // as if idle, with recent counters
	if got, _ := m.read(true); got.RunQueue != 100 {
		t.Errorf("run-queue delay is %d, want the previous 100", got.RunQueue)
	}
}

// A quota's period can keep step with the ticks, which are then never late.
func TestAnIdleProcessSeesThrottlingAtOnce(t *testing.T) {
	const stat = "sys/fs/cgroup/cpu.stat"
	root := fstest.MapFS{}
	setFiles(root, map[string]string{
		"proc/self/cgroup":      "0::/\n",
		"proc/self/mountinfo":   "30 24 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n",
		"sys/fs/cgroup/cpu.max": "50000 100000\n",
		stat:                    "throttled_usec 0\n",
	})
	m := newCPUMeter(root)
	m.Read()
	setFiles(root, map[string]string{stat: "throttled_usec 40000\n"})
	m.previous.Used = time.Hour // as if idle
	if got, _ := m.read(true); got.Throttled != 40*time.Millisecond {
		t.Errorf("throttled for %v, want 40ms", got.Throttled)
	}
}

func TestThrottlingIsReadFromTheLimitedCgroup(t *testing.T) {
	for name, c := range map[string]struct {
		files               map[string]string
		stat, before, after string
	}{
		"v2 with the limit on the parent": {
			map[string]string{
				"proc/self/cgroup":              "0::/pod/app\n",
				"proc/self/mountinfo":           "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n",
				"sys/fs/cgroup/pod/app/cpu.max": "max 100000\n",
				"sys/fs/cgroup/pod/cpu.max":     "50000 100000\n",
			},
			"sys/fs/cgroup/pod/cpu.stat", "usage_usec 1\nthrottled_usec 1000\n", "usage_usec 9\nthrottled_usec 4000\n",
		},
		"v1 in a container": {
			map[string]string{
				"proc/self/cgroup": "3:cpuset:/\n2:cpu,cpuacct:/docker/a\n0::/\n",
				"proc/self/mountinfo": "30 24 0:26 / /sys/fs/cgroup/cpuset rw - cgroup cgroup rw,cpuset\n" +
					"31 24 0:27 /docker/a /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu,cpuacct\n",
				"sys/fs/cgroup/cpu/cpu.cfs_quota_us": "50000\n",
			},
			"sys/fs/cgroup/cpu/cpu.stat", "throttled_time 1000000\n", "throttled_time 4000000\n",
		},
	} {
		root := fstest.MapFS{}
		k := kernelCounters{root: root}
		setFiles(root, c.files)
		setFiles(root, map[string]string{c.stat: c.before})
		k.read(0)
		setFiles(root, map[string]string{c.stat: c.after})
		if _, got := k.read(cgroupRefresh); got != 3*time.Millisecond {
			t.Errorf("%s: got %v, want 3ms", name, got)
		}
	}
}

func TestCPUMeterWorksWithoutProc(t *testing.T) {
	m := newCPUMeter(fstest.MapFS{})
	before := m.Read()
	for range 5 {
		goruntime.GC()
	}
	got := m.Read().Sub(before)
	if got.Wall <= 0 || got.Used <= 0 || got.GC <= 0 || got.GCStall <= 0 || got.RunQueue != 0 || got.Procs < 1 {
		t.Errorf("after five collections: %+v", got)
	}
}

func BenchmarkCPUMeter(b *testing.B) {
	m := NewCPUMeter()
	b.ReportAllocs()
	for b.Loop() {
		m.Read()
	}
}
