package machine

import (
	"fmt"
	"syscall"
	"time"

	"sluice/bench/process"
)

// saturatedAbove is the share of the machine's CPU time above which a second counts as saturated.
const saturatedAbove = 0.9

// describeLoad sums up samples that were taken once a second.
func describeLoad(samples []process.Ticks) string {
	first, last := samples[0], samples[len(samples)-1]
	if first.All == last.All {
		return "the machine's CPU utilisation is unknown"
	}
	saturated := 0
	for i, sample := range samples[1:] {
		if sample.BusySince(samples[i]) > saturatedAbove {
			saturated++
		}
	}
	return fmt.Sprintf("the machine was %.0f %% busy on average, and above %.0f %% in %d %% of the seconds",
		100*last.BusySince(first), 100*saturatedAbove, 100*saturated/(len(samples)-1))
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

// StartMeter measures time and CPU use until stop is called, which returns the report.
func StartMeter() (stop func() string) {
	start, used := time.Now(), ownCPUTime()
	stopped, load := make(chan struct{}), make(chan string)
	go func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for samples := []process.Ticks{process.ReadTicks()}; ; samples = append(samples, process.ReadTicks()) {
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
