package metrics

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Registry is a Prometheus registry that also has sources of complete families. The sources have most of a member's
// series. A Collector would copy, validate and hash the constant labels of each series at every scrape.
type Registry struct {
	*prometheus.Registry
	sources []func(scrape) // fixed when New returns
}

func newRegistry() *Registry { return &Registry{Registry: prometheus.NewRegistry()} }

// addSource registers a function that adds the current series of the given families to a scrape.
func (r *Registry) addSource(source func(scrape), families ...*family) {
	for _, f := range families {
		r.MustRegister(f)
	}
	r.sources = append(r.sources, source)
}

// Gather implements prometheus.Gatherer. Series of one result may share their labels, so callers must not modify them.
func (r *Registry) Gather() ([]*dto.MetricFamily, error) {
	gathered, err := r.Registry.Gather()
	s := scrape{}
	for _, source := range r.sources {
		source(s)
	}
	for f, series := range s {
		if !sortSeries(series) {
			err = errors.Join(err, fmt.Errorf("metric %s has two series with the same labels", f.name))
			continue
		}
		gathered = append(gathered, &dto.MetricFamily{Name: &f.name, Help: &f.help, Type: &f.kind, Metric: series})
	}
	slices.SortFunc(gathered, func(a, b *dto.MetricFamily) int { return strings.Compare(a.GetName(), b.GetName()) })
	return gathered, err
}

// sortSeries sorts the series of a family by their label values, and reports whether they are distinct.
func sortSeries(series []*dto.Metric) (distinct bool) {
	compare := func(a, b *dto.Metric) int {
		return slices.CompareFunc(a.Label, b.Label, func(a, b *dto.LabelPair) int {
			return cmp.Compare(a.GetValue(), b.GetValue())
		})
	}
	slices.SortFunc(series, compare)
	for i := 1; i < len(series); i++ {
		if compare(series[i-1], series[i]) == 0 {
			return false
		}
	}
	return true
}

// family describes a family that comes from a source. It never changes.
type family struct {
	name, help string
	kind       dto.MetricType
	labels     []string
}

func newFamily(kind dto.MetricType, name, help string, labels ...string) *family {
	return &family{name: name, help: help, kind: kind, labels: labels}
}

// Describe implements prometheus.Collector, so that the registry validates the family and reserves its name.
func (f *family) Describe(out chan<- *prometheus.Desc) {
	out <- prometheus.NewDesc(f.name, f.help, f.labels, nil)
}

// Collect implements prometheus.Collector. It sends nothing, because Registry.Gather adds the series.
func (f *family) Collect(chan<- prometheus.Metric) {}
