package tlsconfig

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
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
			"When the credential in force expires, in Unix time. For a chain or bundle, the earliest expiry."),
		failing: desc("reload_failing", "1 if the file is unreadable or invalid, so that its content is not in force."),
	}
}

func (c *collector) Describe(out chan<- *prometheus.Desc) {
	out <- c.start
	out <- c.expiry
	out <- c.failing
}

func (c *collector) Collect(out chan<- prometheus.Metric) {
	all, _ := c.set.snapshot()
	series := make(map[[2]string]status)
	for _, credential := range all {
		st := credential.describe()
		labels := [2]string{st.kind, strings.ToValidUTF8(st.file, "?")}
		if series[labels].err == nil { // a file with several uses is failing if one of them is
			series[labels] = st
		}
	}
	for labels, st := range series {
		gauge := func(desc *prometheus.Desc, value int64) {
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(value), labels[:]...)
		}
		if st.err != nil {
			gauge(c.failing, 1)
		} else {
			gauge(c.failing, 0)
		}
		if !st.validity.until.IsZero() {
			gauge(c.start, st.validity.from.Unix())
			gauge(c.expiry, st.validity.until.Unix())
		}
	}
}
