package mvcc

import (
	"bytes"
	"encoding/binary"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"

	"sluice/stages/apply/backend"
)

const (
	scanShares     = 8       // intervals of revisions for each processor: compactions have left them of unequal size
	scanChunk      = 4 << 10 // records in a piece of memory: only the first is copied as their number grows
	scanKeyBytes   = 4 << 20 // of keys in it, about
	splitSamples   = 128     // keys looked at for each part
	recordsPartMin = 4096    // fewer are no part of their own

	splitRevisionMin = 1024 // a database that ends below this revision is read in one interval
)

// loadRecords reads all records, in revision order, in pieces of which none is empty.
func loadRecords(r backend.Reader, workers int) ([]*loadChunk, error) {
	bounds := revisionBounds(r, workers*scanShares)
	type share struct {
		recs []*loadChunk
		err  error
	}
	shares := make([]share, len(bounds)+1)
	var next atomic.Int64
	var wg sync.WaitGroup
	for range min(workers, len(shares)) {
		wg.Go(func() {
			for n := int(next.Add(1)) - 1; n < len(shares); n = int(next.Add(1)) - 1 {
				var from, to []byte
				if n > 0 {
					from = bounds[n-1]
				}
				if n < len(bounds) {
					to = bounds[n]
				}
				shares[n].recs, shares[n].err = scanRecords(r, from, to)
			}
		})
	}
	wg.Wait()
	var all []*loadChunk
	for _, s := range shares {
		if s.err != nil {
			return nil, s.err
		}
		all = append(all, s.recs...)
	}
	return all, nil
}

// revisionBounds cuts bucket key into up to n intervals of equally many main revisions: it returns the first key
// of each but the first. The highest revision is found by halving, which takes a few dozen looks.
func revisionBounds(r backend.Reader, n int) (bounds [][]byte) {
	at := func(rev uint64) []byte { return binary.BigEndian.AppendUint64(nil, rev) }
	above := func(rev uint64) bool {
		found := false
		r.Scan(backend.Key, at(rev), nil, func(_, _ []byte) bool {
			found = true
			return false
		})
		return found
	}
	if !above(splitRevisionMin) {
		return nil
	}
	var last uint64 // the lowest revision with nothing at or above it
	for bit := uint64(1) << 62; bit > 0; bit >>= 1 {
		if above(last + bit - 1) {
			last += bit
		}
	}
	var first uint64
	r.Scan(backend.Key, nil, nil, func(key, _ []byte) bool {
		if len(key) >= 8 {
			first = binary.BigEndian.Uint64(key)
		}
		return false
	})
	if last < first || (last-first)/uint64(n) == 0 {
		return nil
	}
	for i := range uint64(n - 1) {
		bounds = append(bounds, at(first+(last-first)/uint64(n)*(i+1)))
	}
	return bounds
}

// scanRecords reads the records in [from, to).
func scanRecords(r backend.Reader, from, to []byte) (recs []*loadChunk, err error) {
	defer backend.Catch(r, &err, debug.SetPanicOnFault(true))
	var chunk *loadChunk
	r.Scan(backend.Key, from, to, func(key, value []byte) bool {
		if chunk == nil || len(chunk.recs) == scanChunk || len(chunk.keys) > scanKeyBytes {
			records, keys := 0, 0 // the first chunk grows as needed, which keeps a small database cheap
			if chunk != nil {
				records, keys = scanChunk, len(chunk.keys)+len(chunk.keys)/8 // chunks resemble their predecessors
			}
			chunk = &loadChunk{recs: make([]loadRecord, 0, records), keys: make([]byte, 0, keys)}
			recs = append(recs, chunk)
		}
		err = chunk.add(key, value)
		return err == nil
	})
	return recs, err
}

// splitters returns keys that cut the records into up to parts intervals of similar size.
func splitters(recs []*loadChunk, parts int) (splits [][]byte) {
	total := 0
	for _, chunk := range recs {
		total += len(chunk.recs)
	}
	parts = min(parts, total/recordsPartMin)
	if parts < 2 {
		return nil
	}
	sample := make([][]byte, 0, parts*splitSamples)
	step, skip := total/(parts*splitSamples), 0
	for _, chunk := range recs {
		for ; skip < len(chunk.recs) && len(sample) < cap(sample); skip += step {
			sample = append(sample, chunk.key(&chunk.recs[skip]))
		}
		skip -= len(chunk.recs)
	}
	slices.SortFunc(sample, bytes.Compare)
	for n := 1; n < parts; n++ {
		split := sample[n*splitSamples]
		if len(split) > 0 && (len(splits) == 0 || bytes.Compare(splits[len(splits)-1], split) < 0) {
			splits = append(splits, split)
		}
	}
	return splits
}
