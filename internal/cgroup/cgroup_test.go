package cgroup

import (
	"math"
	"os"
	"testing"
	"testing/fstest"
)

func TestMemoryHighIsTheLowestOfAllAncestors(t *testing.T) {
	files := fstest.MapFS{
		"sys/fs/cgroup/memory.high":             {Data: []byte("900\n")},
		"sys/fs/cgroup/slice/memory.high":       {Data: []byte("500\n")},
		"sys/fs/cgroup/slice/small/memory.high": {Data: []byte("200\n")},
		"sys/fs/cgroup/slice/large/memory.high": {Data: []byte("700\n")},
		"sys/fs/cgroup/slice/none/memory.high":  {Data: []byte("max\n")},
	}
	for groups, want := range map[string]uint64{
		"0::/\n": 900, "1:cpu:/\n0::/slice/small\n": 200, "0::/slice/large\n": 500, "0::/slice/none\n": 500,
		"0::/../outside\n": 0, "4:memory:/slice\n": 0, "": 0,
	} {
		files["proc/self/cgroup"] = &fstest.MapFile{Data: []byte(groups)}
		if got := memoryHigh(files); got != want {
			t.Errorf("%q: got %d, want %d", groups, got, want)
		}
	}
}

func TestAnonymousMemoryAndAMarginAreNotAvailableAsCache(t *testing.T) {
	page := int64(os.Getpagesize())
	for statm, want := range map[string]int64{"9000 500 400 1 0 1 0": 600, "9000 790 10 1 0 1 0": 0, "": 700} {
		if got := cacheBytes(800*page, statm); got != want*page {
			t.Errorf("%q: got %d pages, want %d", statm, got/page, want)
		}
	}
}

func TestAvailableMemoryBoundsTheCache(t *testing.T) {
	for meminfo, want := range map[string]int64{
		"MemTotal:    9000 kB\nMemFree:      100 kB\nMemAvailable:     800 kB\n": 700 << 10,
		"MemTotal:    9000 kB\n": math.MaxInt64,
		"":                       math.MaxInt64,
	} {
		if got := machineCacheBytes(fstest.MapFS{"proc/meminfo": {Data: []byte(meminfo)}}); got != want {
			t.Errorf("%q: got %d, want %d", meminfo, got, want)
		}
	}
	if _, err := os.Stat("/proc/meminfo"); err == nil && CacheBytes() > 1<<50 {
		t.Errorf("a cache of %d bytes is not bounded by this machine's memory", CacheBytes())
	}
}
