package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.uber.org/zap"

	"sluice/internal/calls"
	"sluice/runtime/address"
	"sluice/runtime/settings"
	"sluice/server/config"
	"sluice/server/conn/tlsconfig"
	"sluice/server/memory"
	"sluice/tracing/otlp"
	"sluice/tracing/traceloss"
	"sluice/tracing/tracer"
)

const (
	// queueBytesPerSpan converts --trace-span-queue to memory. It leaves room for the traces that have already begun.
	queueBytesPerSpan = 320
	// trailsMax is an upper bound on the number of ring buffers.
	trailsMax = 16
)

// buildTracer creates the tracer and, if tracing is enabled, the exporter. Both are idle until runTracer.
func (d *Daemon) buildTracer() (err error) {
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
	if c.EnableTracing {
		if d.exporter, err = d.newExporter(); err != nil {
			return fmt.Errorf("set up distributed tracing: %w", err)
		}
		options.Buffer, options.QueueBytes = d.exporter.Buffer(), d.memory.Bytes(memory.Tracing)
		options.QueueSpans = givenQueueSpans(c)
		options.Mailbox = int(options.QueueBytes >> 10) // every part is charged more, so QueueBytes is reached first
		d.traceLoss = &traceloss.Window{Metrics: d.metrics.Trace, QueueSpans: options.QueueBytes / queueBytesPerSpan}
		d.metrics.AddMailbox(d.exporter.Mailbox())
		address, secure := d.exporter.Collector()
		exporter := c.Trace.Exporter
		if d.SpanExporter != nil {
			address, secure, exporter = "", false, fmt.Sprintf("%T", d.SpanExporter)
		}
		d.log.Info("distributed tracing setup enabled", zap.String("address", address),
			zap.String("exporter", exporter), zap.Bool("tls", secure),
			zap.Int("samples-per-million", c.TracingSamplesPerMillion))
	}
	d.tracer = tracer.NewTracer(options)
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

func (d *Daemon) newExporter() (*otlp.Exporter, error) {
	c := d.cfg
	if len(c.Trace.Environment) > 0 { // never in an embedded member
		// OpenTelemetry's clients parse the variables again, and would print a malformed header with its secret.
		otel.SetLogger(logr.Discard())
	}
	var secure *tls.Config
	if c.Trace.TLS {
		current, err := d.collectorTLS(otlp.TLSFiles{})
		if err != nil {
			return nil, err
		}
		secure = current()
	}
	given := func(setting, value string) string {
		if c.Origins[setting] == "" {
			return "" // the environment may set it
		}
		return value
	}
	return otlp.New(otlp.Config{
		HTTP: c.Trace.Exporter == config.ExporterHTTP, Address: given("distributed-tracing-address", c.TracingAddress),
		TLS: secure, Headers: c.Trace.Headers, Getenv: func(name string) string { return c.Trace.Environment[name] },
		Service: given("distributed-tracing-service-name", c.TracingServiceName), Instance: c.TracingInstanceID,
		Defaults: defaultResource(c), Version: config.Own, FollowTLS: d.collectorTLS,
		SpanExporter: d.SpanExporter, Logger: d.log.Named("trace"), Metrics: d.metrics.Trace,
	})
}

// collectorTLS follows the TLS files of the exporter: those of the flags, and those that the environment adds.
func (d *Daemon) collectorTLS(env otlp.TLSFiles) (current func() *tls.Config, err error) {
	t := &d.cfg.Trace
	dialer, err := d.credentials.Dialer(tlsconfig.Options{
		CertFile: cmp.Or(env.Cert, t.CertFile), KeyFile: cmp.Or(env.Key, t.KeyFile),
		TrustedCAFile: cmp.Or(env.CA, t.CAFile),
	}, false)
	if err != nil {
		return nil, err
	}
	return dialer.Config, nil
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

// runTracer runs the tracer and the exporter until the tracer is closed.
func (d *Daemon) runTracer(ctx context.Context) {
	d.tasks.Go(func() {
		_ = d.tracer.Run(ctx) // returns only when closed
		d.exporter.Close()
	})
	d.tasks.Go(func() { d.tracer.Feel(ctx) })
	if d.exporter != nil {
		stopped := make(chan struct{})
		d.tasks.Go(func() { d.traceLoss.Run(stopped) })
		d.tasks.Go(func() {
			defer close(stopped)
			_ = d.exporter.Run(ctx)
		})
	}
}
