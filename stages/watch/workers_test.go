package watch

import (
	"runtime"
	"testing"
)

func TestCatchUpWorkersFollowTheCoresWithinTheMemoryLimit(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, c := range []struct {
		cores            int
		responseBytesMax int64
		want             int
	}{
		{1, 0, 2}, {4, 0, 2}, {8, 0, 4}, {64, 0, 8},
		{64, 1 << 20, 1}, {64, 1<<30 - 1, 1}, {64, 1 << 30, 2}, {64, 2 << 30, 4}, {64, 1 << 40, 8}, {2, 1 << 40, 2},
	} {
		runtime.GOMAXPROCS(c.cores)
		if got := (Config{ResponseBytesMax: c.responseBytesMax}).withDefaults().Workers; got != c.want {
			t.Errorf("%d cores and responses of %d bytes: %d workers, want %d", c.cores, c.responseBytesMax, got, c.want)
		}
	}
}
