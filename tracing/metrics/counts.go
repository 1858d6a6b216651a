package metrics

// Timing is a number of events and the sum of their durations, since the member's start or in an interval.
type Timing struct {
	Count   float64    `json:"n"`
	Seconds float64    `json:"seconds"`
	Buckets *Histogram `json:"-"` // nil without events, after Add, and from another member; never modified
}

// Add returns t + sign*o, without the buckets. Nothing falls below zero, because a mailbox can be made anew.
func (t Timing) Add(o Timing, sign float64) Timing {
	return Timing{Count: max(t.Count+sign*o.Count, 0), Seconds: max(t.Seconds+sign*o.Seconds, 0)}
}

// Since returns the events after an earlier reading.
func (t Timing) Since(earlier Timing) Timing {
	d := t.Add(earlier, -1)
	if d.Count > 0 && t.Buckets != nil {
		d.Buckets = new(t.Buckets.Since(earlier.Histogram()))
	}
	return d
}

// Mean returns the mean duration in seconds, or 0 without events.
func (t Timing) Mean() float64 {
	if t.Count <= 0 {
		return 0
	}
	return t.Seconds / t.Count
}

// Histogram returns the buckets, which are empty if t has none.
func (t Timing) Histogram() Histogram {
	if t.Buckets == nil {
		return Histogram{}
	}
	return *t.Buckets
}

// StageCounts is the work of one stage, since the member's start or in an interval.
type StageCounts struct {
	Batches Timing  `json:"batches"`
	Disk    Timing  `json:"disk"` // the number of syncs, and the time of Write and Sync
	Write   Timing  `json:"-"`
	Sync    Timing  `json:"-"`
	Items   float64 `json:"items"`
	Bytes   float64 `json:"bytes"`
}

// Histogram counts durations. Bucket i has those below 1µs<<i that are in no earlier bucket, and the last has the rest.
type Histogram [Buckets]uint64

// Timing returns h with the total time of its events.
func (h Histogram) Timing(seconds float64) Timing {
	if n := h.Total(); n > 0 {
		return Timing{Count: float64(n), Seconds: seconds, Buckets: new(h)}
	}
	return Timing{}
}

// Add returns the events of both histograms.
func (h Histogram) Add(o Histogram) Histogram {
	for i, n := range o {
		h[i] += n
	}
	return h
}

// Since returns the events after an earlier reading.
func (h Histogram) Since(earlier Histogram) Histogram {
	for i, n := range earlier {
		if n <= h[i] { // otherwise the counter has begun anew
			h[i] -= n
		}
	}
	return h
}

// Total returns the number of events.
func (h Histogram) Total() (n uint64) {
	for _, count := range h {
		n += count
	}
	return n
}

// bucketBounds returns those of bucket i, in microseconds.
func bucketBounds(i int) (low, high float64) {
	return float64(uint64(1) << i >> 1), float64(uint64(1) << i)
}

// Quantile returns a quantile in microseconds, as if the durations of a bucket were spread evenly.
func (h Histogram) Quantile(q float64) float64 {
	rank, before := q*float64(h.Total()), 0.0
	for i, count := range h {
		if count > 0 && before+float64(count) >= rank {
			low, high := bucketBounds(i)
			return low + (high-low)*max(rank-before, 0)/float64(count)
		}
		before += float64(count)
	}
	return 0
}

// Above counts the durations over a bound in microseconds, as if those of a bucket were spread evenly.
func (h Histogram) Above(bound float64) (n float64) {
	for i, count := range h {
		low, high := bucketBounds(i)
		n += float64(count) * min(max((high-bound)/(high-low), 0), 1)
	}
	return n
}
