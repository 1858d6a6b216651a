package metrics

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"

	dto "github.com/prometheus/client_model/go"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// Buckets is the number of duration buckets of a Durations: bucket i counts durations below 1us<<i.
const Buckets = 31

// Durations is a histogram of durations, from a microsecond to twenty minutes by powers of two. Any number of
// goroutines may use it.
type Durations struct {
	sum    atomic.Int64 // nanoseconds
	counts [Buckets]atomic.Uint64
	// shown holds the newest exemplar of each bucket.
	shown [Buckets]atomic.Pointer[exemplar]
}

// exemplar is one request of a bucket, with its trace.
type exemplar struct {
	took  time.Duration
	trace string
	at    time.Time
}

// bucketOf returns the bucket for a duration.
func bucketOf(took time.Duration) int {
	return min(bits.Len64(uint64(max(took, 0))/1000), Buckets-1)
}

// Add records a duration.
func (d *Durations) Add(took time.Duration) {
	d.sum.Add(int64(took))
	d.counts[bucketOf(took)].Add(1)
}

// Observe records a duration given in seconds.
func (d *Durations) Observe(seconds float64) { d.Add(time.Duration(seconds * float64(time.Second))) }

// Show sets a trace ID (32 hex digits) as the exemplar of the bucket for took. An empty bucket gets no exemplar,
// because the request was measured elsewhere.
func (d *Durations) Show(took time.Duration, trace string, at time.Time) {
	if i := bucketOf(took); d.counts[i].Load() > 0 {
		d.shown[i].Store(&exemplar{took, trace, at})
	}
}

// used says whether anything was counted.
func (d *Durations) used() bool {
	for i := range d.counts {
		if d.counts[i].Load() > 0 {
			return true
		}
	}
	return false
}

// Read copies the histogram.
func (d *Durations) Read() Timing {
	sum, counts := time.Duration(d.sum.Load()), Histogram{}
	for i := range Buckets {
		counts[i] = d.counts[i].Load()
	}
	return counts.Timing(sum.Seconds())
}

// durationBounds are the upper bounds of all buckets but the last, in seconds. They never change.
var durationBounds = boundsOf(0, Buckets-2, 1, fromMicros)

func fromMicros(micros float64) float64 { return micros * 1e-6 }

// histogram makes the histogram of a scrape. Exemplars are on the wire in the protobuf exposition only.
func (d *Durations) histogram() *dto.Histogram {
	r := d.Read()
	counts := r.Histogram()
	h := histogram(durationBounds, counts[:], r.Seconds)
	for i := range d.shown {
		e := d.shown[i].Load()
		if e == nil {
			continue
		}
		if i == len(h.Bucket) { // the last bucket is implicit unless it has an exemplar
			h.Bucket = append(h.Bucket, &dto.Bucket{UpperBound: new(math.Inf(1)), CumulativeCount: h.SampleCount})
		}
		h.Bucket[i].Exemplar = &dto.Exemplar{
			Label: []*dto.LabelPair{label("trace_id", e.trace)}, Value: new(e.took.Seconds()),
			Timestamp: timestamppb.New(e.at),
		}
	}
	return h
}

// durations makes a family of its own; its bounds are those of all Durations.
func (b builder) durations(name, help string) *Durations {
	d, f := &Durations{}, newFamily(dto.MetricType_HISTOGRAM, name, help)
	b.registry.addSource(func(out scrape) { out.addHistogram(f, d.histogram()) }, f)
	return d
}
