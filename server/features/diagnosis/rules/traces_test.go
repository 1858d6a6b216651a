package rules

import (
	"strings"
	"testing"

	"sluice/internal/calls"
	"sluice/server/report"
	"sluice/server/report/counters"
)

func TestAdviceGivesTheSlowestTraceOfItsInterval(t *testing.T) {
	first := &report.Tuning{Totals: counters.Counters{Seconds: 200}, Traces: []calls.Trace{
		{ID: "aa", Seconds: 9, Age: 100}, {ID: "bb", Seconds: 2, Age: 1},
	}}
	second := &report.Tuning{
		Totals: first.Totals, Process: report.Process{Jaeger: "http://user:secret@[::1]:16686/"},
		Traces: []calls.Trace{{ID: "cc", Seconds: 3, Age: 30}},
	}
	r := report.Report{
		Cluster: &report.Cluster{Leader: "1", Members: []report.Member{{ID: "1", Name: "m1"}, {ID: "2", Name: "m2"}, {ID: "3"}}},
		Tuning:  map[string]*report.Tuning{"1": first, "2": second},
	}
	ago := func(seconds float64) report.Report {
		then := &report.Tuning{Totals: counters.Counters{Seconds: 200 - seconds}}
		return report.Report{Tuning: map[string]*report.Tuning{"1": then, "2": then}}
	}
	for want, since := range map[string]report.Report{
		"on m2): http://[::1]:16686/trace/cc\n": {}, "on m1): aa\n": ago(150), "on m1): bb\n": ago(5),
	} {
		if got := Advise(r, since).Text(); !strings.Contains(got, want) {
			t.Errorf("the advice lacks %q:\n%s", want, got)
		}
	}
	if got := Advise(r, ago(0.5)).SlowestTrace; got != nil {
		t.Errorf("an interval without a trace has %+v", got)
	}
}

func TestOnlyAWebAddressBecomesALink(t *testing.T) {
	for _, jaeger := range []string{"", "javascript:alert(1)", "file:///tmp", "jaeger:16686", "http://", "http://a\x1b"} {
		if got := (report.Process{Jaeger: jaeger}).TraceURL("aa"); got != "" {
			t.Errorf("%q gives %q", jaeger, got)
		}
	}
}
