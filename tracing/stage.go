package tracing

import (
	"math/bits"
	"sync/atomic"
	"time"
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

var base = time.Now()

// Clock returns monotonic nanoseconds since the process started: the time of every Stamp.
func Clock() int64 { return int64(time.Since(base)) }

// Stage meters one stage: histograms of service time and batch size, and the trail of its stamps. One
// goroutine records; any number read.
type Stage struct {
	name    string
	batches atomic.Uint64
	items   atomic.Uint64
	bytes   atomic.Uint64
	service Durations
	write   Durations              // of the batches that were written
	sync    Durations              // of the batches that were synced
	sizes   [Buckets]atomic.Uint64 // bucket i counts batches of fewer than 1<<i items

	trail *Trail
}

// NewStage returns the meter of the stage called name ("propose", "persist" ...).
// Its stamps go to trail, which may be nil.
func NewStage(name string, trail *Trail) *Stage { return &Stage{name: name, trail: trail} }

// Name returns the stage's name.
func (s *Stage) Name() string { return s.name }

// Record adds one batch. A nil Stage discards it.
func (s *Stage) Record(st Stamp) {
	if s == nil {
		return
	}
	s.batches.Add(1)
	s.items.Add(uint64(st.Count))
	s.bytes.Add(uint64(st.Bytes))
	s.service.Add(time.Duration(st.Out - st.In))
	if st.Write > 0 {
		s.write.Add(st.Write)
	}
	if st.Sync > 0 {
		s.sync.Add(st.Sync)
	}
	s.sizes[min(bits.Len64(uint64(st.Count)), Buckets-1)].Add(1)
	s.trail.Record(st)
}

// Batches is how many there have been.
func (s *Stage) Batches() uint64 { return s.batches.Load() }

// Reading is a copy of a Stage's histograms. Counters only grow.
type Reading struct {
	Name                  string
	Batches, Items, Bytes uint64
	Service, Write, Sync  DurationsReading
	Sizes                 [Buckets]uint64
}

// Read copies the histograms.
func (s *Stage) Read() Reading {
	r := Reading{
		Name: s.name, Batches: s.batches.Load(), Items: s.items.Load(), Bytes: s.bytes.Load(),
		Service: s.service.Read(), Write: s.write.Read(), Sync: s.sync.Read(),
	}
	for i := range Buckets {
		r.Sizes[i] = s.sizes[i].Load()
	}
	return r
}
