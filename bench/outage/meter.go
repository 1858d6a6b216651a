package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// saturatedAbove is the share of the machine's CPU time above which a second counts as saturated.
const saturatedAbove = 0.9

// cpuTicks is the time of all CPUs since the machine started.
type cpuTicks struct{ all, idle int64 }

// parseTicks reads the first line of /proc/stat. Time stolen by a hypervisor counts as busy.
func parseTicks(stat string) (ticks cpuTicks) {
	const idle, iowait, steal = 4, 5, 8 // columns
	line, _, _ := strings.Cut(stat, "\n")
	for column, word := range strings.Fields(line) {
		n, _ := strconv.ParseInt(word, 10, 64) // the first column is a label
		if column <= steal {
			ticks.all += n
		}
		if column == idle || column == iowait {
			ticks.idle += n
		}
	}
	return ticks
}

// readTicks returns zeros on a system without /proc/stat.
func readTicks() cpuTicks {
	stat, _ := os.ReadFile("/proc/stat")
	return parseTicks(string(stat))
}

func (t cpuTicks) busySince(earlier cpuTicks) float64 {
	return 1 - float64(t.idle-earlier.idle)/float64(max(1, t.all-earlier.all))
}

// describeLoad sums up samples that were taken once a second.
func describeLoad(samples []cpuTicks) string {
	first, last := samples[0], samples[len(samples)-1]
	if first.all == last.all {
		return "the machine's CPU utilisation is unknown"
	}
	saturated := 0
	for i, sample := range samples[1:] {
		if sample.busySince(samples[i]) > saturatedAbove {
			saturated++
		}
	}
	return fmt.Sprintf("the machine was %.0f %% busy on average, and above %.0f %% in %d %% of the seconds",
		100*last.busySince(first), 100*saturatedAbove, 100*saturated/(len(samples)-1))
}

// ownCPUTime returns the CPU time of this process and of its children that have ended.
func ownCPUTime() (sum time.Duration) {
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var usage syscall.Rusage
		if syscall.Getrusage(who, &usage) == nil {
			sum += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
		}
	}
	return sum
}

// startMeter measures time and CPU use until stop is called, which returns the report.
func startMeter() (stop func() string) {
	start, used := time.Now(), ownCPUTime()
	stopped, load := make(chan struct{}), make(chan string)
	go func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for samples := []cpuTicks{readTicks()}; ; samples = append(samples, readTicks()) {
			select {
			case <-ticker.C:
			case <-stopped:
				load <- describeLoad(samples)
				return
			}
		}
	}()
	return func() string {
		close(stopped)
		return fmt.Sprintf("%s elapsed, %.1f s of CPU time used; %s",
			time.Since(start).Round(time.Second), (ownCPUTime() - used).Seconds(), <-load)
	}
}
