package otlp

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/tracing"
	"sluice/tracing/internal/export"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

const (
	// queueMax is how many spans may wait by default.
	queueMax = 8192
	// inFlightMax is how many exports a collector gets at once.
	inFlightMax = 4
	// stopMax bounds the export of what waits at the end.
	stopMax = 2 * time.Second
)

// Config of an Exporter.
type Config struct {
	HTTP    bool   // over HTTP, else gRPC
	Address string // host:port, a URL or a gRPC target; if empty, from the environment or the default port of localhost
	TLS     *tls.Config
	Headers map[string]string // of every export

	Service, Instance string // of the resource: service.name, service.instance.id; an empty one is left out
	Version           string // of Sluice
	Queue             int    // spans that may wait; 0: 8192

	// SpanExporter, if set, receives the spans instead of a collector. It is never shut down.
	SpanExporter sdktrace.SpanExporter
	// Defaults are resource attributes that the environment and the fields above can override.
	Defaults map[string]string
	// FollowTLS, if set, is called once if the connection uses TLS. It returns a function that gives the current
	// configuration, which replaces TLS. The exporter reconnects when that returns a different pointer.
	FollowTLS func(TLSFiles) (current func() *tls.Config, err error)
	// Getenv looks up OTEL_* variables. Nil means os.Getenv.
	Getenv func(name string) string

	Logger  *zap.Logger           // nil discards
	Metrics *metrics.TraceMetrics // nil: those of a registry that nobody sees
}

// Exporter is a tracing.Exporter. Any goroutine may call its methods.
type Exporter struct {
	log     *zap.Logger // fixed
	metrics *metrics.TraceMetrics
	client  otlptrace.Client
	to      destination
	queue   *export.Queue
	most    int64

	closed atomic.Bool
	cancel atomic.Pointer[context.CancelFunc] // ends what Run is waiting for; set by Run
}

var _ tracer.Exporter = (*Exporter)(nil)

// New makes an Exporter; the collector is not dialled before Run.
func New(cfg Config) (*Exporter, error) { return newExporter(cfg, nil) }

// newExporter uses client, or the one that cfg describes if client is nil.
func newExporter(cfg Config, client otlptrace.Client) (*Exporter, error) {
	to, err := newDestination(cfg)
	if err != nil {
		return nil, err
	}
	concurrency := inFlightMax
	if cfg.SpanExporter != nil {
		client, concurrency = export.SDKClient{Exporter: cfg.SpanExporter}, 1
	} else if client == nil {
		if client, err = newClient(cfg, to); err != nil {
			return nil, err
		}
	}
	cfg.Logger = cmp.Or(cfg.Logger, zap.NewNop())
	if cfg.Metrics == nil {
		cfg.Metrics = metrics.New(false).Trace
	}
	if cfg.Queue <= 0 {
		cfg.Queue = queueMax
	}
	e := &Exporter{log: cfg.Logger, metrics: cfg.Metrics, client: client, to: to, most: int64(cfg.Queue)}
	e.queue = export.New(export.Config{
		Resource: newEnvironment(cfg).resource(cfg), Version: cfg.Version, Upload: e.upload, InFlightMax: concurrency,
		Logger: cfg.Logger, Metrics: cfg.Metrics,
	})
	return e, nil
}

func newClient(cfg Config, to destination) (otlptrace.Client, error) {
	if to.tls == nil || cfg.FollowTLS == nil {
		return &connection{to: to}, nil
	}
	current, err := cfg.FollowTLS(to.files)
	if err != nil {
		return nil, err
	}
	return newReloadingUploader(to, current), nil
}

// Collector returns the URL or gRPC target that spans are sent to, and whether the connection uses TLS.
func (e *Exporter) Collector() (address string, secure bool) { return e.to.address, e.to.tls != nil }

// Mailbox returns the queue of spans that wait for export, for its metrics.
func (e *Exporter) Mailbox() mailbox.Metered { return e.queue.Mailbox() }

// Buffer returns the exporter's queue for tracer.Config. The Tracer's limits then apply instead of Config.Queue.
func (e *Exporter) Buffer() tracer.SpanBuffer { return e.queue }

// Room says whether spans would be taken now.
func (e *Exporter) Room() bool { return e.fits(1) }

func (e *Exporter) fits(spans int) bool {
	waiting, _ := e.queue.Backlog()
	return waiting+int64(spans) <= e.most && !e.closed.Load()
}

// Export takes the spans of one request, or drops and counts them. It never waits.
func (e *Exporter) Export(spans []tracing.Span) {
	if len(spans) == 0 || !e.fits(len(spans)) {
		e.metrics.SpansDropped.Add(float64(len(spans)))
		return
	}
	e.queue.Write(spans, false)
	e.queue.Flush()
}

// Close begins the end: what waits is exported, for two seconds at most, then Run ends.
func (e *Exporter) Close() {
	if e == nil || e.closed.Swap(true) {
		return
	}
	e.queue.Close()
	time.AfterFunc(stopMax, func() {
		if cancel := e.cancel.Load(); cancel != nil {
			(*cancel)()
		}
	})
}

// Run exports what comes. It ends with mailbox.ErrClosed after Close, with ctx's error when that ends, and with nil at
// once where the client cannot be started: then there is room for nothing.
func (e *Exporter) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	e.cancel.Store(&cancel)
	if err := e.client.Start(ctx); err != nil {
		e.log.Error("failed to start the trace exporter", zap.Error(err))
		e.Close()
		return nil
	}
	defer e.stop()
	return e.queue.Run(ctx)
}

// upload sends one export. The client retries it until the timeout.
func (e *Exporter) upload(ctx context.Context, spans []*tracepb.ResourceSpans) export.Result {
	ctx, cancel := context.WithTimeout(ctx, e.to.timeout)
	defer cancel()
	ctx, retryAfter := withRetryAfter(ctx)
	err := e.client.UploadTraces(ctx, spans)
	if err == nil {
		return export.Result{}
	}
	rejected, partial := rejectedSpans(err)
	delay := max(requestedDelay(err), *retryAfter)
	return export.Result{Failed: !partial, Rejected: rejected, Delay: delay, Message: e.to.errorText(err)}
}

func (e *Exporter) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), stopMax)
	defer cancel()
	if err := e.client.Stop(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		e.log.Info("closing the connection to the collector failed", zap.Error(err))
	}
}
