package metrics

import (
	"math/bits"
	"sync/atomic"
	"time"

	"sluice/tracing/internal/stamp"
)

// Observer takes one measurement: seconds, bytes or a count, as the metric's name says.
type Observer interface{ Observe(float64) }

// Counter only grows.
type Counter interface{ Add(float64) }

// Gauge is a level.
type Gauge interface{ Set(float64) }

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

	trail *stamp.Trail
}

// NewStage returns the meter of the stage called name ("propose", "persist" ...).
// Its stamps go to trail, which may be nil.
func NewStage(name string, trail *stamp.Trail) *Stage { return &Stage{name: name, trail: trail} }

// Name returns the stage's name.
func (s *Stage) Name() string { return s.name }

// Record adds one batch. A nil Stage discards it.
func (s *Stage) Record(st stamp.Stamp) {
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

// Batches returns the number of recorded batches.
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
