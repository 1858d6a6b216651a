//go:build integration || long

package scenarios

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"sluice/internal/sleep"
	"sluice/tests/testkit/traces"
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

func (c *collector) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	c.mu.Lock()
	defer sleep.For(ctx, c.delay)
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

// tracedScene is a running cluster whose members export to one collector.
type tracedScene struct {
	*scene
	collector *collector
}

const (
	slowAbove   = 100 * time.Millisecond
	tracedDelay = time.Millisecond // from one member to another
	// ringBytes is the size of each ring buffer under a memory limit of 128 MiB.
	ringBytes = 192 << 10
	// sampleAll is the sampling rate that traces every call.
	sampleAll = 1_000_000
)

func samplingFlag(rate int) string { return fmt.Sprint("--distributed-tracing-sampling-rate=", rate) }

// tracedPlan traces only slow and failed calls, unless flags say otherwise.
func tracedPlan(members int, flags ...string) plan {
	return plan{
		members: members, delay: tracedDelay, sync: time.Millisecond, segmentBytes: 1 << 20,
		flags: append([]string{
			fmt.Sprint("--trace-slow=", slowAbove), "--trace-queued=0", "--trace-spans-per-second=1000",
			fmt.Sprint("--trace-ring-bytes=", ringBytes), "--disk-stall-max=1s",
		}, flags...),
	}
}

func startTraced(t *testing.T, p plan) *tracedScene {
	c := &tracedScene{collector: &collector{traces: map[string]traces.Trace{}}}
	p.exporter = c.collector
	c.scene = startScene(t, p)
	time.Sleep(time.Second)
	return c
}

// totals adds up each series over all members.
func (c *tracedScene) totals() samples {
	sums := samples{}
	for _, m := range c.members {
		for series, value := range c.metrics(m) {
			sums[series] += value
		}
	}
	return sums
}
