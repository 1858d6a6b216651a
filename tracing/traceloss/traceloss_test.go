package traceloss

import (
	"strings"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing/metrics"
)

func TestReportNamesTheShareAndTheSettingForAMinute(t *testing.T) {
	for _, c := range []struct {
		reason, want string
		own, fault   bool
	}{
		{"budget", "3 of 4 traces (75 %) in the last minute. 1 exceeded the span limit: raise --trace-spans-", true, false},
		{"rate", "raise --distributed-tracing-sampling-rate", true, false},
		{"span_queue", "1 found the export queue full: check the collector, or raise --trace-span-queue", true, true},
		{"collector", "(100 %) in the last minute. 1 parts of other members' traces were lost", false, true},
		{"stamps", "raise --trace-ring-bytes", false, true},
	} {
		bubble.Test(t, func(t *testing.T) {
			w := &Window{Metrics: metrics.New(false).Trace}
			go w.Run(t.Context().Done())
			w.Metrics.Requests.WithLabelValues("exported").Add(3)
			w.Metrics.Dropped.WithLabelValues(c.reason).Inc()
			if c.own {
				w.Metrics.Requests.WithLabelValues(c.reason).Inc()
			}
			wait.Advance(time.Minute)
			if text, fault := w.Report(); !strings.Contains(text, c.want) || fault != c.fault {
				t.Errorf("%s: %q, fault %t", c.reason, text, fault)
			}
			wait.Advance(2 * step)
			if text, fault := w.Report(); text != "" || fault {
				t.Errorf("%s, later: %q, fault %t", c.reason, text, fault)
			}
		})
	}
}
