package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"go.uber.org/zap"

	"sluice/server/config"
	"sluice/server/rpc"
	"sluice/tracing"
	"sluice/tracing/otlp"
)

// trace makes what tells of requests, and, if they are to be exported, what does that. It tells of nothing before
// runTracer.
func (d *Daemon) trace() (err error) {
	c := d.cfg
	settings := tracing.Config{
		Name: c.Name, Slow: c.Trace.Slow, Queued: c.Trace.Queued, Samples: c.TracingSamplesPerMillion,
		Spans: c.Trace.SpansPerSecond, Beat: c.Heartbeat, Logger: d.log.Named("trace"), Metrics: d.metrics.Trace,
	}
	if len(c.AdvertiseClientURLs) > 0 {
		u := c.AdvertiseClientURLs[0]
		settings.Address = u.Hostname()
		settings.Port, _ = strconv.ParseInt(u.Port(), 10, 32) // of a socket file there is none
	}
	if c.EnableTracing {
		if d.exporter, err = d.newExporter(); err != nil {
			return fmt.Errorf("set up distributed tracing: %w", err)
		}
		settings.Exporter = d.exporter
		d.log.Info("distributed tracing setup enabled", zap.String("address", c.TracingAddress),
			zap.String("exporter", c.Trace.Exporter), zap.Bool("tls", c.Trace.TLS),
			zap.Int("samples-per-million", c.TracingSamplesPerMillion))
	}
	d.tracer = tracing.NewTracer(settings)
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
		instance = c.Name // else nobody could tell the members of a trace apart
	}
	return otlp.New(otlp.Config{
		HTTP: c.Trace.Exporter == config.ExporterHTTP, Address: c.TracingAddress, TLS: secure, Headers: c.Trace.Headers,
		Service: c.TracingServiceName, Instance: instance, Version: config.Own, Queue: c.Trace.SpanQueue,
		Logger: d.log.Named("trace"), Metrics: d.metrics.Trace,
	})
}

// runTracer runs both until the tracer is closed.
func (d *Daemon) runTracer(ctx context.Context) {
	d.tasks.Go(func() {
		_ = d.tracer.Run(ctx) // it ends when it is told to
		d.exporter.Close()
	})
	d.tasks.Go(func() { d.tracer.Feel(ctx) })
	if d.exporter != nil {
		d.tasks.Go(func() { _ = d.exporter.Run(ctx) })
	}
}

// answerMax bounds a call of another member.
const answerMax = 1 << 20

// answersAtOnce bounds the calls of one name that are answered at the same time.
const answersAtOnce = 4

// answering serves the calls of other members with answer.
func answering(answer func(question []byte) ([]byte, error)) http.Handler {
	places := make(chan struct{}, answersAtOnce)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			w.Header().Set("Allow", http.MethodPost)
			http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
			return
		}
		question, err := io.ReadAll(http.MaxBytesReader(w, r.Body, answerMax))
		if err != nil {
			http.Error(w, "error reading body", http.StatusBadRequest)
			return
		}
		timer := time.NewTimer(time.Second)
		defer timer.Stop()
		select {
		case places <- struct{}{}:
			defer func() { <-places }()
		case <-timer.C:
			err = tracing.ErrBusy
		case <-r.Context().Done():
			return
		}
		var text []byte
		if err == nil {
			text, err = answer(question)
		}
		switch {
		case errors.Is(err, tracing.ErrBusy):
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		case err != nil:
			http.Error(w, err.Error(), http.StatusBadRequest)
		default:
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(text) // an asker that has left needs no answer
		}
	})
}
