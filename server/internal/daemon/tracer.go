package daemon

import (
	"context"
	"crypto/tls"
	"fmt"
	"strconv"

	"go.uber.org/zap"

	"sluice/server/config"
	"sluice/server/rpc"
	"sluice/tracing"
	"sluice/tracing/otlp"
)

// buildTracer creates the tracer and, if tracing is enabled, the exporter. Both are idle until runTracer.
func (d *Daemon) buildTracer() (err error) {
	c := d.cfg
	options := tracing.Config{
		Name: c.Name, Slow: c.Trace.Slow, Queued: c.Trace.Queued, Samples: c.TracingSamplesPerMillion,
		Spans: c.Trace.SpansPerSecond, Beat: c.Heartbeat, Logger: d.log.Named("trace"), Metrics: d.metrics.Trace,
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
		options.Exporter = d.exporter
		d.log.Info("distributed tracing setup enabled", zap.String("address", c.TracingAddress),
			zap.String("exporter", c.Trace.Exporter), zap.Bool("tls", c.Trace.TLS),
			zap.Int("samples-per-million", c.TracingSamplesPerMillion))
	}
	d.tracer = tracing.NewTracer(options)
	return nil
}

func (d *Daemon) newExporter() (*otlp.Exporter, error) {
	c := d.cfg
	var secure *tls.Config
	if t := &c.Trace; t.TLS {
		var err error
		secure, err = rpc.ClientTLS(rpc.TLSOptions{CertFile: t.CertFile, KeyFile: t.KeyFile, TrustedCAFile: t.CAFile}, false)
		if err != nil {
			return nil, err
		}
	}
	instance := c.TracingInstanceID
	if instance == "" {
		instance = c.Name // distinguishes the members in a trace
	}
	return otlp.New(otlp.Config{
		HTTP: c.Trace.Exporter == config.ExporterHTTP, Address: c.TracingAddress, TLS: secure, Headers: c.Trace.Headers,
		Service: c.TracingServiceName, Instance: instance, Version: config.Own,
		Queue:  int(c.Number("trace-span-queue")),
		Logger: d.log.Named("trace"), Metrics: d.metrics.Trace,
	})
}

// runTracer runs the tracer and the exporter until the tracer is closed.
func (d *Daemon) runTracer(ctx context.Context) {
	d.tasks.Go(func() {
		_ = d.tracer.Run(ctx) // returns only when closed
		d.exporter.Close()
	})
	d.tasks.Go(func() { d.tracer.Feel(ctx) })
	if d.exporter != nil {
		d.tasks.Go(func() { _ = d.exporter.Run(ctx) })
	}
}
