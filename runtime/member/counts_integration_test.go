//go:build integration || long

package member

import (
	goruntime "runtime"
	"testing"

	"sluice/tests/testkit/longtest"
)

// What a put allocates from the intake to the database, without a transport, at 64 callers.
func TestAllocationsPerPut(t *testing.T) {
	longtest.OnlyWithoutRace(t) // the race detector allocates too
	m := run(t, defaults(t))
	defer stop(t, m)
	put := putter(t, m)
	puts := 20_000
	many(put, 64, puts)
	var before, after goruntime.MemStats
	goruntime.ReadMemStats(&before)
	many(put, 64, puts)
	goruntime.ReadMemStats(&after)
	objects := float64(after.Mallocs-before.Mallocs)/float64(puts) - 3 // the request and its key are the caller's own
	bytes := float64(after.TotalAlloc-before.TotalAlloc) / float64(puts)
	t.Logf("%.1f allocations, %.0f bytes per put", objects, bytes)
	if objects > allocationsMax {
		t.Errorf("%.1f allocations per put, at most %d are due", objects, allocationsMax)
	}
}

// allocationsMax is what a put may allocate in the pipeline.
const allocationsMax = 26
