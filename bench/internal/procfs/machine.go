package procfs

import (
	"os"
	"strconv"
	"strings"
)

// Ticks is the time of all CPUs since the machine started, in units of 10 ms.
type Ticks struct {
	All    int64
	Idle   int64 // includes waiting for I/O
	Stolen int64 // by a hypervisor
}

// ReadTicks returns zeros on a system without /proc/stat.
func ReadTicks() Ticks {
	stat, _ := os.ReadFile("/proc/stat")
	return parseTicks(string(stat))
}

// parseTicks reads the first line of /proc/stat. The columns after steal are already part of earlier ones.
func parseTicks(stat string) (t Ticks) {
	const idle, iowait, steal = 4, 5, 8 // columns
	line, _, _ := strings.Cut(stat, "\n")
	for column, word := range strings.Fields(line) {
		n, _ := strconv.ParseInt(word, 10, 64) // the first column is a label
		if column <= steal {
			t.All += n
		}
		switch column {
		case idle, iowait:
			t.Idle += n
		case steal:
			t.Stolen = n
		}
	}
	return t
}

// BusySince returns the share of the time that was not idle, from 0 to 1. Stolen time counts as busy.
func (t Ticks) BusySince(earlier Ticks) float64 {
	return 1 - float64(t.Idle-earlier.Idle)/float64(max(1, t.All-earlier.All))
}

// StolenPercentSince returns the percentage of the time that a hypervisor took.
func (t Ticks) StolenPercentSince(earlier Ticks) float64 {
	return 100 * float64(t.Stolen-earlier.Stolen) / float64(max(1, t.All-earlier.All))
}
