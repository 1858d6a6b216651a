package tlsconfig

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/internal/meter"
)

// collector exports the state of a Set.
type collector struct {
	set                    *Set
	start, expiry, failing *prometheus.Desc
}

// Collector returns the metrics of the credentials in s.
func (s *Set) Collector() prometheus.Collector {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc("sluice_credential_"+name, help, []string{"kind", "file"}, nil)
	}
	return &collector{
		set:   s,
		start: desc("start_timestamp_seconds", "When the credential in force became valid, in Unix time."),
		expiry: desc("expiry_timestamp_seconds",
			"When the credential in force expires, in Unix time. For a chain or bundle, the earliest one in use."),
		failing: desc("reload_failing", "1 if the file is unreadable or invalid, so that its content is not in force."),
	}
}

func (c *collector) Describe(out chan<- *prometheus.Desc) {
	out <- c.start
	out <- c.expiry
	out <- c.failing
}

func (c *collector) Collect(out chan<- prometheus.Metric) {
	for _, s := range c.set.States() {
		gauge := func(desc *prometheus.Desc, value float64) {
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, s.Kind, s.File)
		}
		gauge(c.failing, meter.Bool(s.Failing))
		if !s.Until.IsZero() {
			gauge(c.start, float64(s.From.Unix()))
			gauge(c.expiry, float64(s.Until.Unix()))
		}
	}
}

// State is the condition of one credential file.
type State struct {
	Kind, File  string
	From, Until time.Time // the validity of the version in force; zero if it has none
	Failing     bool      // the file's content is not in force, or not all of it
	Partial     bool      // the content is in force, except for unusable parts
	Subject     string    // of the certificate that sets the validity, if the file has several
}

// States returns the state of each file, sorted by name.
func (s *Set) States() []State {
	all, _ := s.snapshot()
	states := make(map[[2]string]State)
	for _, c := range all {
		st := c.describe()
		if cas, ok := c.(*credential[bundle]); ok {
			st.validity = s.validityInUse(cas.inForce(), time.Now())
		}
		file := strings.ToValidUTF8(st.file, "?")
		if key := [2]string{st.kind, file}; !states[key].Failing { // a file with several uses fails if one of them does
			states[key] = State{
				Kind: st.kind, File: file, From: st.validity.from, Until: st.validity.until, Subject: st.validity.subject,
				Failing: st.err != nil || st.skipped != nil, Partial: st.err == nil && st.skipped != nil,
			}
		}
	}
	return slices.SortedFunc(maps.Values(states), func(a, b State) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Kind, b.Kind))
	})
}
