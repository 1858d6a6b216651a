package selfcheck

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/internal/meter"
	"sluice/server/report"
)

var (
	checksumDesc = prometheus.NewDesc("sluice_setting_checksum",
		"Checksum of a setting that must be the same on all members.", []string{"setting"}, nil)
	mismatchDesc = prometheus.NewDesc("sluice_peer_url_mismatch",
		"1 if this member listens at none of its stored peer URLs.", nil, nil)
	// etcd's gauge counts changes since the start, so it is wrong for an alarm that has outlasted a restart.
	alarmDesc = prometheus.NewDesc("sluice_alarm_raised", "1 while the alarm is raised.", []string{"type"}, nil)
)

// Collector exports the results that have no metric elsewhere.
type Collector struct {
	Shared          func() []report.SharedSetting
	PeerURLMismatch func() string
	Alarms          func() []string // the types of those that are raised
}

// Describe implements prometheus.Collector.
func (Collector) Describe(out chan<- *prometheus.Desc) {
	out <- checksumDesc
	out <- mismatchDesc
	out <- alarmDesc
}

// Collect implements prometheus.Collector.
func (c Collector) Collect(out chan<- prometheus.Metric) {
	for _, s := range c.Shared() {
		out <- prometheus.MustNewConstMetric(checksumDesc, prometheus.GaugeValue, float64(s.Checksum), s.Name)
	}
	flag := func(desc *prometheus.Desc, set bool, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, meter.Bool(set), labels...)
	}
	flag(mismatchDesc, c.PeerURLMismatch() != "")
	raised := c.Alarms()
	for _, alarm := range []string{"NOSPACE", "CORRUPT"} {
		flag(alarmDesc, slices.Contains(raised, alarm), alarm)
	}
}
