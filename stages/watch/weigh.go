package watch

import (
	"compress/gzip"
	"slices"
	"sync"

	"sluice/stages/wire"
)

const (
	// jsonCopies is the memory that the conversion of a response to JSON takes, as a multiple of its size.
	jsonCopies = 4
	// limitFactor times Config.ResponseBytesMax is more than a member ever has to spare.
	limitFactor = 3
)

// spareMemory is the memory that responses above Config.ResponseBytesMax may use.
type spareMemory struct {
	mu    sync.Mutex // held by a worker from asking for the bytes until it has allocated them
	bytes func() int64
}

// byteCounter is a writer that keeps only the length.
type byteCounter int64

func (n *byteCounter) Write(p []byte) (int, error) {
	*n += byteCounter(len(p))
	return len(p), nil
}

// allocated returns the memory that a scan takes for an event of this size, with what its slab or the allocator wastes.
func allocated(size int) int64 {
	if size <= slabBytesScan/4 {
		return int64(slabBytesScan / (slabBytesScan / size))
	}
	unit := 8 << 10 // a page of the allocator
	if size <= 4*unit {
		unit /= 2 // its size classes include these multiples
	}
	return int64((size + unit - 1) / unit * unit)
}

// fits reports whether the member has the memory to send rev to all these cohorts at once, in whole responses. They
// share the events, but each watcher with compression or JSON needs a copy. It is false if rev cannot be read.
func (s *scanner) fits(v HistoryView, rev int64, sizes map[*cohort]eventSizes) bool {
	var need, largest, compressedCopies int64
	for co, size := range sizes {
		largest = max(largest, size.total)
		switch co.division {
		case asJSON:
			need += co.watchers * jsonCopies * size.total
		case compressed:
			compressedCopies += co.watchers
		default:
		}
	}
	if largest > wholeBytesMax || need+largest > limitFactor*s.job.responseBytesMax {
		return false
	}
	var packed byteCounter
	packer := gzip.NewWriter(&packed)
	var buffer []byte
	err := s.wanted(v, rev, func(ev *wire.Event, size int, cohorts []*cohort) {
		if !slices.ContainsFunc(cohorts, func(co *cohort) bool { return sizes[co].total > 0 }) {
			return
		}
		if need += allocated(size); compressedCopies > 0 {
			buffer = wire.AppendEvent(buffer[:0], ev, true)
			_, _ = packer.Write(buffer) // a byteCounter cannot fail
		}
	})
	return err == nil && packer.Close() == nil && need+compressedCopies*int64(packed) <= s.job.spare.bytes()
}
