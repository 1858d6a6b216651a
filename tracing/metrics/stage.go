package metrics

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// Batch describes one batch that a stage has processed.
type Batch struct {
	Count       int32 // requests or entries
	Bytes       int64
	Service     time.Duration
	Write, Sync time.Duration // the parts of Service spent on disk I/O
}

// Stage holds one stage's histograms of service time and batch size. One goroutine records; any number read.
type Stage struct {
	name    string
	batches atomic.Uint64
	items   atomic.Uint64
	bytes   atomic.Uint64
	service Durations
	write   Durations              // of the batches that were written
	sync    Durations              // of the batches that were synced
	sizes   [Buckets]atomic.Uint64 // bucket i counts batches of fewer than 1<<i items
}

// NewStage returns the meter of the stage called name ("propose", "persist" ...).
func NewStage(name string) *Stage { return &Stage{name: name} }

// Name returns the stage's name.
func (s *Stage) Name() string { return s.name }

// Record adds one batch.
func (s *Stage) Record(b Batch) {
	s.batches.Add(1)
	s.items.Add(uint64(b.Count))
	s.bytes.Add(uint64(b.Bytes))
	s.service.Add(b.Service)
	if b.Write > 0 {
		s.write.Add(b.Write)
	}
	if b.Sync > 0 {
		s.sync.Add(b.Sync)
	}
	s.sizes[min(bits.Len64(uint64(b.Count)), Buckets-1)].Add(1)
}

// Batches returns the number of recorded batches.
func (s *Stage) Batches() uint64 { return s.batches.Load() }

// Read copies the counters.
func (s *Stage) Read() StageCounts {
	c := StageCounts{
		Batches: s.service.Read(), Write: s.write.Read(), Sync: s.sync.Read(),
		Items: float64(s.items.Load()), Bytes: float64(s.bytes.Load()),
	}
	c.Disk = Timing{Count: c.Sync.Count, Seconds: c.Write.Seconds + c.Sync.Seconds}
	return c
}

func (s *Stage) readSizes() []uint64 {
	sizes := make([]uint64, Buckets)
	for i := range sizes {
		sizes[i] = s.sizes[i].Load()
	}
	return sizes
}
