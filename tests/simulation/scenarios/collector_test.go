package scenarios

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"sluice/tests/testkit/simnet"
	"sluice/tests/testkit/traces"
	"sluice/tracing"
	"sluice/tracing/metrics"
	"sluice/tracing/otlp"
)

// collector keeps the spans of all members.
type collector struct {
	mu      sync.Mutex // guards all fields
	traces  map[string]traces.Trace
	delay   time.Duration
	failing bool
}

func (c *collector) set(delay time.Duration, failing bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.delay, c.failing = delay, failing
}

func (c *collector) Shutdown(context.Context) error { return nil }

func (c *collector) ExportSpans(_ context.Context, spans []sdktrace.ReadOnlySpan) error {
	c.mu.Lock()
	defer time.Sleep(c.delay)
	defer c.mu.Unlock()
	if c.failing {
		return errors.New("the collector is down")
	}
	for _, s := range spans {
		member, _ := s.Resource().Set().Value("service.instance.id")
		span := traces.Span{
			ID: s.SpanContext().SpanID().String(), Parent: s.Parent().SpanID().String(), Name: s.Name(),
			Member: member.AsString(), Start: s.StartTime().UnixNano(), End: s.EndTime().UnixNano(),
			Attributes: map[string]string{}, Links: len(s.Links()), Failed: s.Status().Code == codes.Error,
		}
		span.Follows = span.Links > 0 && s.Links()[0].SpanContext.SpanID() == s.Parent().SpanID()
		for _, a := range s.Attributes() {
			span.Attributes[string(a.Key)] = a.Value.String()
		}
		id := s.SpanContext().TraceID().String()
		c.traces[id] = append(c.traces[id], span)
	}
	return nil
}

// requests returns all traces but those of database commits.
func (c *collector) requests() (list []traces.Trace) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.traces {
		if t[0].Name != "flush" && t[0].Name != "entry" {
			list = append(list, slices.Clone(t))
		}
	}
	return list
}

// tracedCluster is a running cluster whose members export to one collector.
type tracedCluster struct {
	*cluster
	collector collector
}

// startTraced starts members that are about a millisecond apart. Each gets a tracer like cfg.
func startTraced(t *testing.T, dir string, p plan, cfg tracing.Config) *tracedCluster {
	p.faults, p.queue = simnet.Faults{DelayMin: 500 * time.Microsecond, DelayMax: 2 * time.Millisecond}, 4096
	c := &tracedCluster{cluster: newCluster(t, dir, p), collector: collector{traces: map[string]traces.Trace{}}}
	var running sync.WaitGroup
	for _, m := range c.all() {
		m.disk.delay(time.Millisecond)
		m.cfg.Metrics = metrics.New(false)
		exporter, err := otlp.New(otlp.Config{Instance: m.name, SpanExporter: &c.collector, Metrics: m.cfg.Metrics.Trace})
		if err != nil {
			t.Fatal(err)
		}
		cfg.Name, cfg.Buffer, cfg.Metrics, cfg.Beat = m.name, exporter.Buffer(), m.cfg.Metrics.Trace, m.cfg.Heartbeat
		m.cfg.Tracer, m.cfg.TrailBytes = tracing.NewTracer(cfg), ringBytes
		running.Go(func() { _ = m.cfg.Tracer.Run(t.Context()) })
		running.Go(func() { _ = exporter.Run(t.Context()) })
	}
	t.Cleanup(running.Wait)
	t.Cleanup(c.close)
	c.up()
	if c.err != nil {
		t.Fatal(c.err)
	}
	time.Sleep(time.Second)
	return c
}

// ringBytes is the size of each ring buffer under a memory limit of 128 MiB.
const ringBytes = 192 << 10

// count adds up a counter over all members. With a label, it takes only the series that have this value first.
func (c *tracedCluster) count(name, label string) (sum int) {
	for _, m := range c.all() {
		families, err := m.cfg.Metrics.Registry().Gather()
		if err != nil {
			c.t.Fatal(err)
		}
		for _, family := range families {
			for _, series := range family.GetMetric() {
				if family.GetName() == name && (label == "" || series.GetLabel()[0].GetValue() == label) {
					sum += int(series.GetCounter().GetValue())
				}
			}
		}
	}
	return sum
}
