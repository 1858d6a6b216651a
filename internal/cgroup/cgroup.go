// Package cgroup reads the limits of this process's control group.
package cgroup

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// MemoryLimit returns the use at which the kernel kills or throttles this process, whichever is lower. Both count as
// hard limits, because a throttled member stalls its clients and peers.
func MemoryLimit() (uint64, error) {
	limit, err := memlimit.FromCgroup() // reads only memory.max
	if high := memoryHigh(os.DirFS("/")); high > 0 && (err != nil || high < limit) {
		return high, nil
	}
	return limit, err
}

// memoryHigh returns the lowest memory.high of this process's cgroup and its ancestors, or 0. It looks where systemd
// and container engines mount cgroup v2. A file that cannot be read is no limit.
func memoryHigh(root fs.FS) (lowest uint64) {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		group, unified := strings.CutPrefix(strings.TrimSpace(line), "0::")
		if !unified {
			continue
		}
		const mount = "sys/fs/cgroup"
		for dir := path.Join(mount, group); strings.HasPrefix(dir, mount); dir = path.Dir(dir) {
			text, _ := fs.ReadFile(root, path.Join(dir, "memory.high"))
			n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64) // fails for "max"
			if err == nil && (lowest == 0 || n < lowest) {
				lowest = n
			}
		}
	}
	return lowest
}

// CacheBytes estimates how much page cache the machine and the memory limit leave. It is math.MaxInt64 if neither is
// known.
func CacheBytes() int64 {
	machine := machineCacheBytes(os.DirFS("/"))
	limit, err := MemoryLimit()
	if err != nil || limit >= math.MaxInt64 {
		return machine
	}
	statm, _ := os.ReadFile("/proc/self/statm") // without it, only the margin is subtracted
	return min(machine, cacheBytes(int64(limit), string(statm)))
}

// machineCacheBytes returns MemAvailable less an eighth for a growing heap, or math.MaxInt64 if that is unknown.
// MemAvailable includes the page cache that is in use, so it does not fall while a file is read.
func machineCacheBytes(root fs.FS) int64 {
	meminfo, _ := fs.ReadFile(root, "proc/meminfo")
	for line := range strings.Lines(string(meminfo)) {
		var kibibytes int64
		if _, err := fmt.Sscanf(line, "MemAvailable: %d kB", &kibibytes); err == nil {
			return (kibibytes - kibibytes/8) << 10
		}
	}
	return math.MaxInt64
}

// cacheBytes subtracts the anonymous memory, and an eighth for the kernel, the program's file and a growing heap.
func cacheBytes(limit int64, statm string) int64 {
	var size, resident, shared int64
	_, _ = fmt.Sscan(statm, &size, &resident, &shared)
	return max(limit-limit/8-(resident-shared)*int64(os.Getpagesize()), 0)
}
