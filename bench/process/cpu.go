package process

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// CPUTime reads the CPU clock of a process on Linux. /proc/PID/stat counts in ticks of 10 ms, which is too coarse for
// short runs.
func CPUTime(pid int) (time.Duration, error) {
	// A process's clock ID is its inverted PID above three bits that select the clock: 2 is user plus system time.
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|2), &t); err != nil {
		return 0, fmt.Errorf("read the server's CPU time: %w", err)
	}
	return time.Duration(t.Nano()), nil
}
