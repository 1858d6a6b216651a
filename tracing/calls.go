package tracing

import (
	"cmp"
	"path"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"sluice/internal/calls"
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
	c := Calls{Record: t.calls.Read(Clock(), time.Duration(cmp.Or(t.slow.Load(), slowDefault)))}
	c.Reads, c.ReadSeconds = t.calls.Reads.Read()
	c.Writes, c.WriteSeconds = t.calls.Writes.Read()
	return c
}

// HeaviestWork returns the calls that took the most time to read or apply in the last minute. It names a key prefix.
func (t *Tracer) HeaviestWork() calls.Work {
	if t == nil {
		return calls.Work{}
	}
	return t.calls.Work.Heaviest(Clock())
}

// SlowestTraces returns the exported calls that no later one has exceeded, the slowest first.
func (t *Tracer) SlowestTraces() []calls.Trace {
	if t == nil {
		return nil
	}
	return t.calls.Traces.Read(Clock())
}

// FastestAcks returns, on a leader, the fewest nanoseconds that each follower has lately taken to store an entry.
func (t *Tracer) FastestAcks() map[uint64]int64 {
	if t == nil {
		return nil
	}
	if local := t.home.Load(); local != nil && Clock()-local.Trails.Ack.newest().Out < int64(time.Minute) {
		return local.Trails.floors().Acks
	}
	return nil
}

// fromClient is false for the revocations that a member makes itself.
func (t *Trip) fromClient() bool { return strings.HasPrefix(t.Method, "/") }

// timed reports whether a client expects a prompt response.
func (t *Trip) timed() bool {
	return t.fromClient() && !t.Waits && t.Compacted == 0 && !strings.HasPrefix(t.Method, "/etcdserverpb.Maintenance/")
}

// Count enters a request that has ended into the record, without tracing it. Finish calls it.
func (t *Tracer) Count(trip *Trip) {
	took, timed := trip.Ended-trip.Arrived, trip.timed()
	switch {
	case t == nil || trip.Waits && trip.Step:
		return
	case !trip.fromClient():
		if trip.Work >= calls.WorkMin {
			t.calls.Work.Add(calls.Work{Method: calls.Expiry, Seconds: trip.Work.Seconds()}, trip.Ended)
		}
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
	if timed {
		t.noteWork(trip)
	}
}

// sendTimePerByte estimates the CPU time of sending a response, which no trip includes. A list of cached values costs
// little else.
const sendTimePerByte = time.Nanosecond

// noteWork enters an expensive call into the log of work.
func (t *Tracer) noteWork(trip *Trip) {
	var read int64
	if trip.Queued == 0 {
		read = trip.Bytes
	}
	if work := trip.Work + time.Duration(read)*sendTimePerByte; work >= calls.WorkMin && !trip.small() {
		t.calls.Work.Add(calls.Work{
			Method: path.Base(trip.Method), Client: trip.Client, User: trip.User, Seconds: work.Seconds(),
			Read: float64(read), Prefix: strconv.Quote(calls.Prefix(trip.firstKey())),
		}, trip.Ended)
	}
}

const smallRequestBytes = 32 << 10 // with the response

// small reports whether a request can only have touched little data. Work is elapsed time, so if such a request has
// much of it, the member was preempted.
func (t *Trip) small() bool {
	if t.Asker == nil || t.Bytes > smallRequestBytes {
		return false
	}
	switch op := t.Asker.Operation(); op.Name {
	case "put", "txn", "lease_grant":
		return op.RangeKey == ""
	case "range", "range_streaming", "delete_range":
		return len(op.Attrs) > 1 && op.Attrs[1].Text == "" // the end of the range
	}
	return false
}

// firstKey relies on the keys being the first attributes of an operation.
func (t *Trip) firstKey() string {
	if t.Asker != nil {
		if op := t.Asker.Operation(); len(op.Attrs) > 0 {
			return cmp.Or(op.RangeKey, op.Attrs[0].Text, op.Attrs[min(1, len(op.Attrs)-1)].Text)
		}
	}
	return ""
}
