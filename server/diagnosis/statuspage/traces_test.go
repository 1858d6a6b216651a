package statuspage

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/internal/calls"
	"sluice/server/diagnosis/advice"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
)

func TestAdviceGivesTheSlowestTraceOfItsInterval(t *testing.T) {
	first := &Tuning{Totals: advice.Meters{Seconds: 200}, Traces: []calls.Trace{
		{ID: "aa", Seconds: 9, Age: 100}, {ID: "bb", Seconds: 2, Age: 1},
	}}
	second := &Tuning{
		Totals: first.Totals, Process: Process{Jaeger: "http://user:secret@[::1]:16686/"},
		Traces: []calls.Trace{{ID: "cc", Seconds: 3, Age: 30}},
	}
	r := Report{
		Cluster: &Cluster{Leader: "1", Members: []Member{{ID: "1", Name: "m1"}, {ID: "2", Name: "m2"}, {ID: "3"}}},
		Tuning:  map[string]*Tuning{"1": first, "2": second},
	}
	ago := func(seconds float64) Report {
		then := &Tuning{Totals: advice.Meters{Seconds: 200 - seconds}}
		return Report{Tuning: map[string]*Tuning{"1": then, "2": then}}
	}
	for want, since := range map[string]Report{
		"on m2): http://[::1]:16686/trace/cc\n": {}, "on m1): aa\n": ago(150), "on m1): bb\n": ago(5),
	} {
		if got := r.Advise(since).Text(); !strings.Contains(got, want) {
			t.Errorf("the advice lacks %q:\n%s", want, got)
		}
	}
	if got := r.Advise(ago(0.5)).SlowestTrace; got != nil {
		t.Errorf("an interval without a trace has %+v", got)
	}
}

func TestOnlyAWebAddressBecomesALink(t *testing.T) {
	for _, jaeger := range []string{"", "javascript:alert(1)", "file:///tmp", "jaeger:16686", "http://", "http://a\x1b"} {
		if got := traceURL(jaeger, "aa"); got != "" {
			t.Errorf("%q gives %q", jaeger, got)
		}
	}
}

type discardSpans struct{}

func (discardSpans) Room() bool            { return true }
func (discardSpans) Export([]tracing.Span) {}

func TestNoTraceIsOfferedThatTheCollectorMayLack(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := fake(func(c *Config) {
			c.Tracer = tracing.NewTracer(tracing.Config{Slow: time.Millisecond, Exporter: discardSpans{}})
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { _ = p.cfg.Tracer.Run(ctx) }) // it ends with the error of ctx
		running.Go(func() { p.Run(ctx) })
		callAndExpect := func(when string, offered bool) {
			now := tracing.Clock()
			p.cfg.Tracer.Finish(&tracing.Trip{Method: "/etcdserverpb.KV/Range", Arrived: now - 5e6, Ended: now})
			wait.Advance(2 * time.Second)
			if got := p.Cluster(ctx).Advice.SlowestTrace; (got != nil) != offered {
				t.Errorf("%s, the advice has the trace %+v", when, got)
			}
		}
		callAndExpect("before the first export", false)
		p.cfg.Metrics.Trace.SpansExported.Inc()
		callAndExpect("after an export", true)
		p.cfg.Metrics.Trace.SpansDropped.Inc()
		callAndExpect("after a loss", false)
		wait.Advance(adviceWindow)
		callAndExpect("a minute after the loss", true)
	})
}
