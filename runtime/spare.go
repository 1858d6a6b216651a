package runtime

import (
	"cmp"
	"fmt"
	"os"
	goruntime "runtime"
	"runtime/debug"

	"sluice/tracing"
)

// spareBytes returns how much the live heap of the process can grow within the memory limit. It collects garbage.
func (c *Config) spareBytes() int64 {
	// The server leaves an eighth of the limit and 16 MiB unused, and gives half of the rest to the largest response.
	limit := cmp.Or(c.MemoryBytes, (2*c.ResponseBytesMax+16<<20)/7*8)
	goruntime.GC() // pooled buffers survive one collection
	debug.FreeOSMemory()
	return (limit - c.usedBytes()) / 9 * 8 // the server lets garbage grow to an eighth of a full heap
}

// usedBytes returns the anonymous memory of the process. Without Linux's figure, it overestimates that.
func (c *Config) usedBytes() int64 {
	var mapped, resident, shared int64
	pages, _ := os.ReadFile("/proc/self/statm") // if it is missing, so are its numbers
	if _, err := fmt.Sscan(string(pages), &mapped, &resident, &shared); err == nil {
		return (resident - shared) * int64(os.Getpagesize())
	}
	var heap goruntime.MemStats
	goruntime.ReadMemStats(&heap)
	return int64(heap.Sys-heap.HeapIdle) + int64(tracing.Value(c.Metrics.Own.ValueCacheBytes))
}
