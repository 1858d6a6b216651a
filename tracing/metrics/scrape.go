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

// histogram has a bucket for each upper bound. counts[i] belongs to bounds[i], and any further counts belong to +Inf.
// The total is the sum of the counts, and not a counter that was read at another moment, so that they always agree.
func histogram(bounds []float64, counts []uint64, sum float64) *dto.Histogram {
	buckets := make([]struct {
		dto.Bucket
		count uint64
	}, len(bounds))
	h := &dto.Histogram{SampleSum: &sum, Bucket: make([]*dto.Bucket, len(bounds))}
	var total uint64
	for i, n := range counts {
		total += n
		if i < len(bounds) {
			b := &buckets[i]
			b.count = total
			b.UpperBound, b.CumulativeCount = &bounds[i], &b.count
			h.Bucket[i] = &b.Bucket
		}
	}
	h.SampleCount = &total
	return h
}

// powersOfTwo returns n upper bounds: bound(1), bound(2), bound(4) and so on.
func powersOfTwo(n int, bound func(power float64) float64) []float64 {
	bounds := make([]float64, n)
	for i := range bounds {
		bounds[i] = bound(float64(uint64(1) << i))
	}
	return bounds
}
