package statuspage

import "time"

// buckets are counts of durations: bucket i has those from 1us<<(i-1) to below 1us<<i, the first those below 1us, the
// last all others.
type buckets []uint64

// since is what has come after before. A meter that was made anew in between has only what it has.
func (b buckets) since(before buckets) buckets {
	out := make(buckets, len(b))
	for i := range b {
		out[i] = b[i]
		if i < len(before) && before[i] <= b[i] {
			out[i] -= before[i]
		}
	}
	return out
}

func (b buckets) total() (n uint64) {
	for _, c := range b {
		n += c
	}
	return n
}

// bounds are those of bucket i, in microseconds.
func bounds(i int) (low, high float64) {
	if i == 0 {
		return 0, 1
	}
	return float64(uint64(1) << (i - 1)), float64(uint64(1) << i)
}

// quantile is where the share q of the durations lies below, as if those of a bucket were spread evenly.
func (b buckets) quantile(q float64) float64 {
	rank, before := q*float64(b.total()), 0.0
	for i, c := range b {
		if c > 0 && before+float64(c) >= rank {
			low, high := bounds(i)
			return low + (high-low)*max(rank-before, 0)/float64(c)
		}
		before += float64(c)
	}
	return 0
}

// Quantile returns a quantile in microseconds of a histogram like Figures.Latencies.
func Quantile(counts []uint64, q float64) float64 { return buckets(counts).quantile(q) }

// worst is the upper bound of the highest bucket that has any.
func (b buckets) worst() float64 {
	for i := len(b) - 1; i >= 0; i-- {
		if b[i] > 0 {
			_, high := bounds(i)
			return high
		}
	}
	return 0
}

// spread tells of what came since a longer and a shorter while ago.
func spread(now, long, short buckets) Spread {
	window := now.since(long)
	return Spread{
		Count: window.total(), P50: round(window.quantile(0.5)), P99: round(window.quantile(0.99)),
		Worst: now.since(short).worst(),
	}
}

// round leaves three digits, more than the buckets know: the JSON need not be long.
func round(v float64) float64 {
	switch {
	case v >= 100:
		return float64(int64(v + 0.5))
	case v >= 1:
		return float64(int64(v*10+0.5)) / 10
	}
	return float64(int64(v*1000+0.5)) / 1000
}

func micros(d time.Duration) float64 { return round(float64(d) / 1e3) }
