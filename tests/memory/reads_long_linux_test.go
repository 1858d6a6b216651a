//go:build long

package memory

import (
	"testing"
	"time"
)

func TestClientsThatStopHalfwayStayWithinTheLimit(t *testing.T) {
	d, c := start(t, nil, smallestLimit)
	store(t, c, "p/", 19)
	used := peakDuring(t, d, func() error {
		for range 3 {
			listSlowly(t, d, "p/", 5<<20, time.Hour)
		}
		return nil
	})
	series, err := d.Scrape(t.Context())
	check(t, err)
	if held := series[`sluice_memory_used_bytes{owner="read-budget"}`]; held == 0 || held > 22<<20 || used > 64<<20 {
		t.Errorf("%v bytes are charged, and the peak was %d MiB", held, used>>20)
	}
}
