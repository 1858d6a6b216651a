package tracing

import (
	"time"

	"sluice/tracing/metrics"
)

// Observer takes one measurement: seconds, bytes or a count, as the metric's name says.
type Observer interface{ Observe(float64) }

// Counter only grows.
type Counter interface{ Add(float64) }

// Gauge is a level.
type Gauge interface{ Set(float64) }

// Nop is an Observer, Counter and Gauge that discards, for tests and parts without a registry.
var Nop nop

type nop struct{}

func (nop) Observe(float64) {}
func (nop) Add(float64)     {}
func (nop) Set(float64)     {}

// Stamp is one batch's passage through a stage. Times are nanoseconds of Clock.
type Stamp struct {
	Term        uint64 // of the last entry, 0 for batches without entries
	First, Last uint64 // log indexes worked on, inclusive; 0 for batches without entries
	In, Out     int64  // taken from the mailbox; handed on
	Depth       int32  // messages found waiting, the batch included
	Count       int32  // requests or entries in the batch
	Bytes       int64
	Write, Sync time.Duration // of persist and the backend: how much of it was spent writing and syncing
	Peer        uint64        // member that it came from or is about, see Trails
	Heartbeat   uint64        // of a leader's read round: the number, in Term, of the heartbeat that asked the others about it
}

// Direct reports whether a leader has responded to a follower's read round without asking another member.
func (st Stamp) Direct() bool { return st.Peer != 0 && st.Heartbeat == 0 }

var base = time.Now()

// Clock returns monotonic nanoseconds since the process started: the time of every Stamp.
func Clock() int64 { return int64(time.Since(base)) }

// Stage meters one stage: histograms of service time and batch size, and the trail of its stamps. One
// goroutine records; any number read.
type Stage struct {
	meter *metrics.Stage
	trail *Trail
}

// NewStage returns the meter of the stage called name ("propose", "persist" ...).
// Its stamps go to trail, which may be nil.
func NewStage(name string, trail *Trail) *Stage {
	return &Stage{meter: metrics.NewStage(name), trail: trail}
}

// Record adds one batch. A nil Stage discards it.
func (s *Stage) Record(st Stamp) {
	if s == nil {
		return
	}
	s.meter.Record(metrics.Batch{
		Count: st.Count, Bytes: st.Bytes, Service: time.Duration(st.Out - st.In), Write: st.Write, Sync: st.Sync,
	})
	s.trail.Record(st)
}

// Meter returns the stage's histograms.
func (s *Stage) Meter() *metrics.Stage { return s.meter }

// WallOffset returns what to add to a time of Clock to get Unix time.
func WallOffset() int64 {
	now := time.Now()
	return now.UnixNano() - int64(now.Sub(base))
}
