package tracing

import (
	"time"

	"sluice/mailbox"
)

// GateWaitMin is the shortest wait at a gate that is recorded.
const GateWaitMin = int64(time.Millisecond)

// GateWait is a list of a request's waits, in times of Clock. It is immutable, because copies of a Trip share it.
type GateWait struct {
	From, To int64
	Gate     string
	Earlier  *GateWait
}

// Waited records a wait at a gate, in times of Clock, and moves Arrived back to include it. t may be nil.
func (t *Trip) Waited(gate string, from, to int64) {
	if t == nil {
		return
	}
	t.Arrived = min(t.Arrived, from)
	if to-from >= GateWaitMin {
		t.Gates = &GateWait{from, to, gate, t.Gates}
	}
}

// BeginWait counts the request as waiting in meter until end is called, which records the wait. t may be nil.
func (t *Trip) BeginWait(gate string, meter *mailbox.Gate) (end func()) {
	from := Clock()
	meter.Add(1)
	return func() {
		meter.Add(-1)
		t.Waited(gate, from, Clock())
	}
}
