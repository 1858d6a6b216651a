package statuspage

import (
	"context"
	"sync"
	"testing"
	"time"

	"sluice/server/report"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
	"sluice/tracing/tracer"
)

type discardSpans struct{}

func (discardSpans) Room() bool            { return true }
func (discardSpans) Export([]tracing.Span) {}

func TestNoTraceIsOfferedThatTheCollectorMayLack(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := fake(func(c *Config) {
			c.Process = func() report.Process { return report.Process{Jaeger: "http://jaeger"} }
			c.Tracer = tracer.NewTracer(tracer.Config{Slow: time.Millisecond, Exporter: discardSpans{}})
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
			if got := p.linked(p.cfg.Tracer.Slow())[0].URL; (got != "") != offered {
				t.Errorf("%s, the slow request has the link %q", when, got)
			}
			if got := p.Cluster(ctx).Advice.SlowestTrace; (got != nil) != offered {
				t.Errorf("%s, the advice has the trace %+v", when, got)
			}
		}
		callAndExpect("before the first export", false)
		p.cfg.Metrics.Trace.SpansExported.Inc()
		callAndExpect("after an export", true)
		p.cfg.Metrics.Trace.SpansDropped.Inc()
		callAndExpect("after a loss", false)
		wait.Advance(time.Minute)
		callAndExpect("a minute after the loss", true)
	})
}
