package daemon

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"

	"sluice/internal/calls"
	"sluice/runtime/address"
	"sluice/runtime/settings"
	"sluice/server/config"
	"sluice/tracing/otlp"
	"sluice/tracing/tracer"
)

const (
	// queueBytesPerSpan converts --trace-span-queue to memory. It leaves room for the traces that have already begun.
	queueBytesPerSpan = 320
	// trailsMax is an upper bound on the number of ring buffers.
	trailsMax = 16
)

// buildTracer creates the tracer and its export. Both are idle until runTracer.
func (d *Daemon) buildTracer() error {
	c := d.cfg
	options := tracer.Config{
		Name: c.Name, Slow: c.Trace.Slow, Queued: c.Trace.Queued, Samples: c.TracingSamplesPerMillion,
		Spans: c.Trace.SpansPerSecond, Beat: c.Heartbeat, Logger: d.log.Named("trace"), Metrics: d.metrics.Trace,
		IgnoreParent: c.Trace.IgnoreParent, Clients: d.loads,
	}
	if len(c.AdvertiseClientURLs) > 0 {
		u := c.AdvertiseClientURLs[0]
		options.Address = u.Hostname()
		options.Port, _ = strconv.ParseInt(u.Port(), 10, 32) // a unix socket has no port
	}
	d.export = newTraceExport(d)
	if c.EnableTracing {
		if _, err := d.export.newExporter(); err != nil {
			return fmt.Errorf("set up distributed tracing: %w", err)
		}
	}
	options.Buffer, options.QueueBytes, options.QueueSpans = &d.export.spans, d.memory.TracingBytes(), givenQueueSpans(c)
	options.Mailbox = int(options.QueueBytes >> 10) // every part is charged more, so QueueBytes is reached first
	d.tracer = tracer.NewTracer(options)
	d.tracer.SetExporting(false)
	d.metrics.AddMailbox(d.tracer.Mailbox())
	return nil
}

// givenQueueSpans returns --trace-span-queue, or 0 if it is not set.
func givenQueueSpans(c *config.Config) int64 {
	if c.Origin("trace-span-queue") == settings.FromDefault {
		return 0
	}
	return min(int64(c.Trace.SpanQueue), math.MaxInt32)
}

// exporterConfig returns the configured collector, without its TLS.
func (d *Daemon) exporterConfig() otlp.Config {
	c := d.cfg
	given := func(setting, value string) string {
		if c.Origins[setting] == "" {
			return "" // the environment may set it
		}
		return value
	}
	return otlp.Config{
		HTTP: c.Trace.Exporter == config.ExporterHTTP, Address: given("distributed-tracing-address", c.TracingAddress),
		Headers: c.Trace.Headers, Getenv: func(name string) string { return c.Trace.Environment[name] },
		Service: given("distributed-tracing-service-name", c.TracingServiceName), Instance: c.TracingInstanceID,
		Defaults: defaultResource(c), Version: config.Own,
		SpanExporter: d.SpanExporter, Logger: d.log.Named("trace"), Metrics: d.metrics.Trace,
	}
}

// defaultResource returns the attributes that describe this member in traces.
//
// A follower's spans may end after the response was sent. Jaeger reports that as clock skew unless it knows that both
// members share a host. Jaeger 2 compares host.name, and Jaeger 1 compares ip.
func defaultResource(c *config.Config) map[string]string {
	attributes := map[string]string{
		"service.name": c.TracingServiceName, "service.instance.id": c.Name, "service.version": config.Own,
	}
	if host, err := os.Hostname(); err == nil {
		attributes["host.name"] = host
	}
	if len(c.AdvertisePeerURLs) > 0 {
		host := c.AdvertisePeerURLs[0].Hostname()
		if ip := net.ParseIP(host); address.IsLoopback(host) {
			attributes["ip"] = "127.0.0.1"
		} else if ip != nil {
			attributes["ip"] = ip.String()
		}
	}
	return attributes
}

// jaegerURL returns the address of Jaeger's web page, or "" if the resource attributes do not have it. The monitor
// role can read the result, so it has no credentials.
func jaegerURL(c *config.Config) string {
	var address string
	for pair := range strings.SplitSeq(c.Trace.Environment["OTEL_RESOURCE_ATTRIBUTES"], ",") {
		if key, value, _ := strings.Cut(pair, "="); strings.TrimSpace(key) == calls.JaegerAttribute {
			address, _ = url.PathUnescape(strings.TrimSpace(value)) // an invalid value gives no link
		}
	}
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	u.User = nil
	if strings.Contains(u.String(), "@") { // an unescaped password can pass for a port and a path
		return ""
	}
	return u.String()
}

// runTracer runs the tracer and the export until the tracer is closed.
func (d *Daemon) runTracer(ctx context.Context) {
	d.export.start(func(e *otlp.Exporter) { _ = e.Run(ctx) }) // it ends only when it is closed
	d.tasks.Go(func() {
		_ = d.tracer.Run(ctx) // returns only when closed
		d.export.stop()
	})
	d.tasks.Go(func() { d.tracer.Feel(ctx) })
}
