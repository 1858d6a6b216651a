package daemon

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.uber.org/zap"

	"sluice/runtime/settings"
	"sluice/server/conn/tlsconfig"
	"sluice/tracing/otlp"
	"sluice/tracing/traceloss"
)

// traceExport turns the export of spans on and off, and moves it between collectors. Each period has an exporter of its
// own, so no goroutine or connection outlasts it by more than a few seconds.
type traceExport struct {
	d          *Daemon
	spans      otlp.Switch
	cfg        otlp.Config
	configured string // the address of the collector that the credentials belong to

	mu      sync.Mutex // guards the rest
	wanted  destination
	current destination
	run     func(*otlp.Exporter) // nil before start and after stop
	window  *traceloss.Window    // nil while nothing is exported
	ended   chan struct{}        // closed once the latest exporter has ended
	failure error                // why wanted is not current
	dialers map[otlp.TLSFiles]*tlsconfig.Dialer
}

// destination says whether spans are exported, and to which collector.
type destination struct {
	on      bool
	address string
}

func newTraceExport(d *Daemon) *traceExport {
	x := &traceExport{d: d, cfg: d.exporterConfig(), dialers: map[otlp.TLSFiles]*tlsconfig.Dialer{}}
	x.configured = x.cfg.Collector()
	x.wanted, x.ended = destination{d.cfg.EnableTracing, x.configured}, make(chan struct{})
	close(x.ended)
	return x
}

// newExporter returns an idle exporter for the wanted collector. Only the configured one gets credentials.
func (x *traceExport) newExporter() (*otlp.Exporter, error) {
	t, cfg := &x.d.cfg.Trace, x.cfg
	if len(t.Environment) > 0 { // never in an embedded member
		// OpenTelemetry's clients parse the variables again, and would print a malformed header with its secret.
		otel.SetLogger(logr.Discard())
	}
	flags, secure := otlp.TLSFiles{CA: t.CAFile, Cert: t.CertFile, Key: t.KeyFile}, t.TLS
	if address := x.wanted.address; address != x.configured {
		cfg, flags = cfg.Redirected(address), otlp.TLSFiles{CA: t.CAFile}
		secure = secure && !strings.HasPrefix(address, "http://")
	}
	cfg.FollowTLS = func(env otlp.TLSFiles) (func() *tls.Config, error) {
		return x.followTLS(otlp.TLSFiles{
			CA: cmp.Or(env.CA, flags.CA), Cert: cmp.Or(env.Cert, flags.Cert), Key: cmp.Or(env.Key, flags.Key),
		})
	}
	if secure {
		current, err := x.followTLS(flags)
		if err != nil {
			return nil, err
		}
		cfg.TLS = current()
	}
	return otlp.New(cfg)
}

// followTLS returns the current TLS configuration of some files. The files are followed until the member stops, so
// each set of them gets one dialer.
func (x *traceExport) followTLS(files otlp.TLSFiles) (current func() *tls.Config, err error) {
	if x.dialers[files] == nil {
		options := tlsconfig.Options{CertFile: files.Cert, KeyFile: files.Key, TrustedCAFile: files.CA}
		if x.dialers[files], err = x.d.credentials.Dialer(options, false); err != nil {
			return nil, err
		}
	}
	return x.dialers[files].Config, nil
}

// start begins the export, if it is wanted. run runs an exporter until that is closed.
func (x *traceExport) start(run func(*otlp.Exporter)) {
	x.mu.Lock()
	x.run = run
	x.mu.Unlock()
	x.update()
}

// stop closes the last exporter.
func (x *traceExport) stop() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.run = nil
	x.spans.Use(nil)
}

// update makes the wanted destination the current one.
func (x *traceExport) update() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.run == nil || x.wanted == x.current {
		return
	}
	var next *otlp.Exporter
	if x.failure = nil; x.wanted.on {
		if next, x.failure = x.newExporter(); x.failure != nil {
			x.d.log.Error("failed to set up distributed tracing", zap.Error(x.failure))
		}
	}
	x.spans.Use(next)
	x.d.tracer.SetExporting(next != nil)
	x.current, x.window = destination{next != nil, x.wanted.address}, nil
	if next != nil {
		x.launch(next)
	}
}

func (x *traceExport) launch(e *otlp.Exporter) {
	d, run, previous, ended := x.d, x.run, x.ended, make(chan struct{})
	window := traceloss.NewWindow(d.metrics.Trace, d.memory.TracingBytes()/queueBytesPerSpan)
	x.window, x.ended = window, ended
	d.metrics.AddMailbox(e.Mailbox())
	d.tasks.Go(func() { window.Run(ended) })
	d.tasks.Go(func() {
		defer close(ended)
		if d.SpanExporter != nil {
			<-previous // it must not be called concurrently
		}
		run(e)
	})
	address, secure := e.Collector()
	exporter := d.cfg.Trace.Exporter
	if d.SpanExporter != nil {
		address, secure, exporter = "", false, fmt.Sprintf("%T", d.SpanExporter)
	}
	_, _, samples, _ := d.tracer.Settings()
	d.log.Info("distributed tracing setup enabled", zap.String("address", address),
		zap.String("exporter", exporter), zap.Bool("tls", secure), zap.Int("samples-per-million", samples))
}

// loss returns the window over the current exporter's losses, or nil.
func (x *traceExport) loss() *traceloss.Window {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.window
}

// state returns the wanted destination, and why it could not be set up.
func (x *traceExport) state() (destination, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.wanted, x.failure
}

// settings binds the wanted destination. update follows a change, so that its values take effect together.
func (x *traceExport) settings() []settings.Setting {
	const switchSetting, addressSetting = "enable-distributed-tracing", "distributed-tracing-address"
	errUnusable := x.d.cfg.CheckSwitch(switchSetting) // the credentials could go out without TLS
	wanted := func() destination { to, _ := x.state(); return to }
	change := func(edit func()) func() {
		return func() {
			x.mu.Lock()
			defer x.mu.Unlock()
			edit()
		}
	}
	enabled := settings.BindBool(switchSetting, func() bool { return wanted().on },
		func(on bool) (apply func(), err error) {
			if on {
				err = errUnusable
			}
			return change(func() { x.wanted.on = on }), err
		})
	address := settings.BindText(addressSetting, func() string { return wanted().address },
		func(text string) (apply func(), err error) {
			if text != x.configured {
				err = x.d.cfg.CheckTunable(addressSetting, text)
			}
			return change(func() { x.wanted.address = text }), err
		})
	return []settings.Setting{enabled.Noted(x.whereToLook), address}
}

// jaegerPort is where Jaeger serves its web page by default.
const jaegerPort = "16686"

// whereToLook tells an operator where the traces are, or returns "" if there are none in a collector.
func (x *traceExport) whereToLook() string {
	to, failure := x.state()
	if !to.on || failure != nil || x.d.SpanExporter != nil {
		return ""
	}
	service, page := x.cfg.ServiceName(), ""
	if to.address == x.configured {
		page = strings.TrimSuffix(jaegerURL(x.d.cfg), "/")
	}
	_, hostAndPath, isURL := strings.Cut(to.address, "://")
	if !isURL {
		hostAndPath = to.address
	}
	if u, err := url.Parse("//" + hostAndPath); page == "" && err == nil && u.Hostname() != "" {
		page = "http://" + net.JoinHostPort(u.Hostname(), jaegerPort)
	}
	note := fmt.Sprintf("spans go to %s, under the service %s", to.address, service)
	if page != "" {
		note += "; if that is Jaeger, open " + page + "/search?service=" + url.QueryEscape(service)
	}
	return note
}
