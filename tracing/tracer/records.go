package tracer

import (
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"sluice/tracing/internal/sampling"
)

const (
	// recordsMax is how many records are kept for /pipeline.json.
	recordsMax = 200
	// recordLinesPerSecond bounds the log lines of slow requests.
	recordLinesPerSecond = 10
)

// records are the newest verdicts, and their log.
type records struct {
	log   *zap.Logger    // fixed
	lines *sampling.Rate // fixed
	left  int            // lines left out since the last one; of the worker

	mu   sync.Mutex // guards what follows: written by the worker, read by who asks for them
	ring []Record
	next int // where the oldest stands, once the ring is full
}

func (r *records) add(now int64, rec Record) {
	r.mu.Lock()
	if len(r.ring) < recordsMax {
		r.ring = append(r.ring, rec)
	} else {
		r.ring[r.next] = rec
		r.next = (r.next + 1) % recordsMax
	}
	r.mu.Unlock()
	if !r.lines.Take(now, 1) {
		r.left++
		return
	}
	r.log.Warn("slow request", rec.fields(r.left)...)
	r.left = 0
}

// newest returns the records, the newest first.
func (r *records) newest() []Record {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := append(slices.Clone(r.ring[r.next:]), r.ring[:r.next]...)
	slices.Reverse(list)
	slices.SortStableFunc(list, func(a, b Record) int { return b.At.Add(b.Took).Compare(a.At.Add(a.Took)) })
	return list
}

// fields are those of the log line. left says how many lines before it were left out.
func (r *Record) fields(left int) []zap.Field {
	list := make([]zap.Field, 0, 16)
	list = append(list,
		zap.Time("at", r.At), zap.String("method", r.Method), zap.Duration("took", r.Took), zap.String("blame", r.Blame),
		zap.String("where", r.Where), zap.String("cause", r.Cause), zap.String("client", r.Client),
		zap.String("code", r.Code))
	if r.User != "" {
		list = append(list, zap.String("user", r.User))
	}
	if r.Trace != "" {
		list = append(list, zap.String("trace-id", r.Trace))
	}
	if r.Index != 0 {
		list = append(list, zap.Uint64("raft-term", r.Term), zap.Uint64("raft-index", r.Index))
	}
	if r.Revision != 0 {
		list = append(list, zap.Int64("revision", r.Revision))
	}
	parts := make([]zap.Field, 0, len(r.Parts))
	sums := make(map[string]time.Duration, len(r.Parts))
	for _, p := range r.Parts {
		sums[p.Name] += p.Took
	}
	for _, p := range r.Parts {
		if took, first := sums[p.Name]; first {
			parts = append(parts, zap.Duration(p.Name, took))
			delete(sums, p.Name)
		}
	}
	list = append(list, zap.Int64("bytes", r.Bytes), zap.Dict("parts", parts...))
	if left > 0 {
		list = append(list, zap.Int("left-out", left))
	}
	return list
}
