package watch

import "testing"

// A response keeps its whole slab alive while it waits in an outbox.
func TestSlabsGrowWithTheEventsOfAScan(t *testing.T) {
	const eventBytes = 100
	c, slabs := encoder{slabBytes: slabBytesScan}, 0
	for events := 1; events <= 2000; events++ {
		c.take(eventBytes)
		if len(c.slab) == eventBytes {
			slabs++
		}
		if limit := min(slabGrowth*events*eventBytes, slabBytesScan); cap(c.slab) > limit {
			t.Fatalf("event %d is in a slab of %d bytes, want at most %d", events, cap(c.slab), limit)
		}
	}
	if slabs > 10 {
		t.Errorf("200 kB of events took %d slabs", slabs)
	}
}
