package metrics

import dto "github.com/prometheus/client_model/go"

// scrape holds the series that the sources have added during one Registry.Gather. The labels of a series must be those
// of its family, sorted by name, and their values must be valid UTF-8.
type scrape map[*family][]*dto.Metric

// label returns a label that several series may share.
func label(name, value string) *dto.LabelPair { return &dto.LabelPair{Name: &name, Value: &value} }

// add adds a series to a family of counters or gauges.
func (s scrape) add(f *family, value float64, labels ...*dto.LabelPair) {
	series := &dto.Metric{Label: labels}
	if f.kind == dto.MetricType_COUNTER {
		series.Counter = &dto.Counter{Value: &value}
	} else {
		series.Gauge = &dto.Gauge{Value: &value}
	}
	s[f] = append(s[f], series)
}

// addHistogram adds a series to a family of histograms.
func (s scrape) addHistogram(f *family, h *dto.Histogram, labels ...*dto.LabelPair) {
	s[f] = append(s[f], &dto.Metric{Label: labels, Histogram: h})
}

// bound is the upper bound of an exported bucket.
type bound struct {
	upper float64
	last  int // the index of the meter's last count that the bucket includes
}

// boundsOf returns the bounds for every step-th count from first to last, of a meter whose count i ends at upper(1<<i).
func boundsOf(first, last, step int, upper func(power float64) float64) (bounds []bound) {
	for i := first; i <= last; i += step {
		bounds = append(bounds, bound{upper(float64(uint64(1) << i)), i})
	}
	return bounds
}

// histogram exports a meter's counts, with a bucket for each bound. The total is the sum of the counts, and not a
// counter that was read at another moment, so that they always agree.
func histogram(bounds []bound, counts []uint64, sum float64) *dto.Histogram {
	buckets := make([]struct {
		dto.Bucket
		count uint64
	}, len(bounds))
	h := &dto.Histogram{SampleSum: &sum, Bucket: make([]*dto.Bucket, 0, len(bounds))}
	var total uint64
	for i, n := range counts {
		total += n
		if next := len(h.Bucket); next < len(bounds) && bounds[next].last == i {
			b := &buckets[next]
			b.count = total
			b.UpperBound, b.CumulativeCount = &bounds[next].upper, &b.count
			h.Bucket = append(h.Bucket, &b.Bucket)
		}
	}
	h.SampleCount = &total
	return h
}
