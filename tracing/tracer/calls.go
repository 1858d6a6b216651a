package tracer

import (
	"cmp"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"sluice/internal/calls"
	"sluice/tracing"
)

// This file enters requests into the record of package calls.

// slowDefault applies to the record while no request is traced as slow.
const slowDefault = int64(100 * time.Millisecond)

// Calls is what a member's clients have experienced since its start.
type Calls struct {
	Record                    calls.Record
	Reads, Writes             float64 // the calls that can be slow; a write goes through the log
	ReadSeconds, WriteSeconds float64
}

// Calls returns the record of the clients' calls.
func (t *Tracer) Calls() Calls {
	if t == nil {
		return Calls{}
	}
	c := Calls{Record: t.calls.Read(tracing.Clock(), time.Duration(cmp.Or(t.slow.Load(), slowDefault)))}
	c.Reads, c.ReadSeconds = t.calls.Reads.Read()
	c.Writes, c.WriteSeconds = t.calls.Writes.Read()
	return c
}

// SlowestTraces returns the exported calls that no later one has exceeded, the slowest first.
func (t *Tracer) SlowestTraces() []calls.Trace {
	if t == nil {
		return nil
	}
	return t.calls.Traces.Read(tracing.Clock())
}

// FastestAcks returns, on a leader, the fewest nanoseconds that each follower has lately taken to store an entry.
func (t *Tracer) FastestAcks() map[uint64]int64 {
	if t == nil {
		return nil
	}
	if local := t.home.Load(); local != nil && tracing.Clock()-local.Trails.Ack.Newest().Out < int64(time.Minute) {
		return floorsOf(local.Trails).Acks
	}
	return nil
}

// fromClient is false for the revocations that a member makes itself.
func fromClient(t *tracing.Trip) bool { return strings.HasPrefix(t.Method, "/") }

// isTimed reports whether a client expects a prompt response.
func isTimed(t *tracing.Trip) bool {
	return fromClient(t) && !t.Waits && t.Compacted == 0 && !strings.HasPrefix(t.Method, "/etcdserverpb.Maintenance/")
}

// Count enters a request that has ended into the record, without tracing it. Finish calls it.
func (t *Tracer) Count(trip *tracing.Trip) {
	took, timed := trip.Ended-trip.Arrived, isTimed(trip)
	switch {
	case t == nil || trip.Waits && trip.Step:
		return
	case !fromClient(trip):
		t.cfg.Clients.Expired(trip.Work)
		return
	case !timed:
		t.calls.Untimed.Add(0)
	case trip.Queued != 0:
		t.calls.Writes.Add(took)
	default:
		t.calls.Reads.Add(took)
	}
	slow := timed && took > cmp.Or(t.slow.Load(), slowDefault)
	if slow {
		t.calls.Add(calls.Label{Outcome: calls.Slow}, trip.Arrived, trip.Ended)
	}
	if codes.Code(trip.Code) != codes.OK {
		t.countError(trip, slow)
	} else if trip.Conflict {
		t.calls.Conflicts.Add(1)
	}
}
