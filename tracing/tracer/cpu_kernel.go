package tracer

import (
	"cmp"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// cgroupRefresh is how often the process's CPU limits are looked up again. They can change while it runs.
const cgroupRefresh = 5 * time.Second

// kernelCounters reads run-queue delay and cgroup throttling from Linux's /proc and cgroup file systems.
// Missing files read as 0.
type kernelCounters struct {
	root                fs.FS
	runQueue, throttled time.Duration
	threads             map[string]time.Duration // last value by thread ID
	cgroups             map[string]time.Duration // last value by path of cpu.stat; only cgroups with a limit
	longestWait         time.Duration            // of one thread, in total, between the last two readings
	cores               float64                  // the lowest CPU limit, or 0
	refreshAt           time.Duration
	membership          string // the text of /proc/self/cgroup
	mount, group        string // what cpuCgroup has found for that text
}

// read returns the totals. They never decrease, even when a thread exits or the process changes cgroup.
func (k *kernelCounters) read(now time.Duration) (runQueue, throttled time.Duration) {
	k.readThreads()
	return k.runQueue, k.readThrottled(now)
}

// readThrottled returns the total throttled time. Without a CPU limit it opens files only once in cgroupRefresh.
func (k *kernelCounters) readThrottled(now time.Duration) time.Duration {
	for file, last := range k.cgroups {
		if value := k.throttledTime(file); value > last {
			k.throttled += value - last
			k.cgroups[file] = value
		}
	}
	if now >= k.refreshAt {
		k.refreshAt = now + cgroupRefresh
		k.cgroups = map[string]time.Duration{}
		var files []string
		files, k.cores = k.limitedCgroups()
		for _, file := range files {
			k.cgroups[file] = k.throttledTime(file)
		}
	}
	return k.throttled
}

func (k *kernelCounters) readThreads() {
	const dir = "proc/self/task"
	entries, err := fs.ReadDir(k.root, dir)
	if err != nil {
		return
	}
	threads := make(map[string]time.Duration, len(entries))
	k.longestWait = 0
	for _, entry := range entries {
		id := entry.Name()
		threads[id] = k.threads[id]
		// The fields are time on a core, time on a run queue and the number of time slices.
		if fields := strings.Fields(k.text(dir + "/" + id + "/schedstat")); len(fields) >= 2 {
			if ns, err := strconv.ParseInt(fields[1], 10, 64); err == nil {
				waited := max(time.Duration(ns)-threads[id], 0)
				k.runQueue, k.longestWait = k.runQueue+waited, max(k.longestWait, waited)
				threads[id] = time.Duration(ns)
			}
		}
	}
	k.threads = threads
}

func (k *kernelCounters) throttledTime(file string) time.Duration {
	for line := range strings.Lines(k.text(file)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, err := strconv.ParseInt(value, 10, 64)
		switch {
		case err != nil:
		case name == "throttled_usec": // cgroup v2
			return time.Duration(n) * time.Microsecond
		case name == "throttled_time": // cgroup v1
			return time.Duration(n)
		}
	}
	return 0
}

// limitedCgroups returns the cpu.stat files of the process's cgroup and its ancestors, for those with a CPU limit, and
// the lowest limit.
func (k *kernelCounters) limitedCgroups() (files []string, cores float64) {
	mount, group := k.cpuCgroup()
	if mount == "" {
		return nil, 0
	}
	for ; ; group = path.Dir(group) {
		dir := path.Join(mount, group)[1:]
		quota, period, _ := strings.Cut(k.text(dir+"/cpu.max")+k.text(dir+"/cpu.cfs_quota_us"), " ")
		if n, err := strconv.ParseInt(strings.TrimSpace(quota), 10, 64); err == nil && n > 0 {
			files = append(files, dir+"/cpu.stat")
			limit := float64(n) / k.period(dir, period)
			cores = min(cmp.Or(cores, limit), limit)
		}
		if group == "/" {
			return files, cores
		}
	}
}

// period returns the microseconds to which a cgroup's quota applies. In cgroup v2, they follow the quota.
func (k *kernelCounters) period(dir, afterQuota string) float64 {
	const kernelDefault = 100_000
	n, err := strconv.ParseInt(strings.TrimSpace(afterQuota+k.text(dir+"/cpu.cfs_period_us")), 10, 64)
	if err != nil || n <= 0 {
		return kernelDefault
	}
	return float64(n)
}

// cpuCgroup returns the mount point of the CPU controller and the absolute path of the process's cgroup within it.
// It searches the mount table, which can be long, only until it has a result for the current cgroup.
func (k *kernelCounters) cpuCgroup() (mount, group string) {
	if membership := k.text("proc/self/cgroup"); membership != k.membership || k.mount == "" {
		k.membership = membership
		k.mount, k.group = k.findCPUCgroup()
	}
	return k.mount, k.group
}

func (k *kernelCounters) findCPUCgroup() (mount, group string) {
	hasCPU := func(list string) bool { return slices.Contains(strings.Split(list, ","), "cpu") }
	kind := ""
	for line := range strings.Lines(k.membership) {
		switch fields := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(fields) < 3:
		case hasCPU(fields[1]):
			kind, group = "cgroup", fields[2]
		case fields[1] == "" && kind == "":
			kind, group = "cgroup2", fields[2]
		}
	}
	for line := range strings.Lines(k.text("proc/self/mountinfo")) {
		// See proc_pid_mountinfo(5): "ID PARENT DEVICE ROOT MOUNTPOINT ... - TYPE SOURCE OPTIONS".
		before, after, _ := strings.Cut(line, " - ")
		place, system := strings.Fields(before), strings.Fields(after)
		if len(place) < 5 || len(system) < 3 || system[0] != kind || kind == "cgroup" && !hasCPU(system[2]) {
			continue
		}
		if within, ok := strings.CutPrefix(group+"/", strings.TrimSuffix(place[3], "/")+"/"); ok {
			return place[4], path.Join("/", within)
		}
	}
	return "", ""
}

func (k *kernelCounters) text(file string) string {
	data, err := fs.ReadFile(k.root, file)
	if err != nil {
		return ""
	}
	return string(data)
}
