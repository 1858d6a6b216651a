// Package daemon connects one member to its client, peer, metrics and admin listeners.
//
// The life cycle is Listen, Start, Serve (once the member is ready) and Stop, called one at a time. The package
// changes no process-wide state; that is left to package cli.
package daemon

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/internal/loads"
	"sluice/internal/text"
	"sluice/runtime/member"
	"sluice/runtime/settings"
	"sluice/server/admin"
	"sluice/server/config"
	"sluice/server/conn/tlsconfig"
	"sluice/server/conn/transport"
	"sluice/server/daemon/elsewhere"
	"sluice/server/daemon/joining"
	"sluice/server/daemon/savedsettings"
	"sluice/server/machine"
	"sluice/server/memory"
	"sluice/server/rpc"
	"sluice/server/web"
	"sluice/stages/replicate/peer"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

// stopExtra is the time that stopping a member may take in addition to the request timeout.
const stopExtra = 10 * time.Second

// Daemon is a member with its listeners.
type Daemon struct {
	// AwaitReaders makes Stop wait for reads that outlive their calls, which keep the data directory locked. A process
	// that exits after Stop does not need it. Set it before Start.
	AwaitReaders bool
	// OwnsProcess says that no other member runs in this process. Set it before Start.
	OwnsProcess bool
	// SpanExporter, if set before Start, receives the spans instead of a collector. Tracing must be enabled.
	SpanExporter sdktrace.SpanExporter
	// LogLevel, if set before Start, is the logger's level, which is then tunable.
	LogLevel *zap.AtomicLevel

	// Set by Listen and Start.
	cfg            *config.Config
	machine        machine.Machine
	log            *zap.Logger
	metrics        *metrics.Metrics
	tracer         *tracer.Tracer
	export         *traceExport
	member         *member.Member
	clients        *rpc.Server
	local          *grpc.ClientConn // from the JSON gateway to the gRPC services
	web            *web.Web
	handler        http.Handler // of the client URLs
	endpoints      []*transport.Endpoint
	peers          []*httpServer
	credentials    tlsconfig.Set
	dialTLS        *tlsconfig.Dialer // for connections to peers
	transport      *peer.Transport   // the raft connections, served on the peer URLs
	peerClient     *peerClient
	joining        *joining.Transport // nil without --initial-cluster-state=auto
	others         *elsewhere.Probe
	metricsServers []*httpServer
	settings       *settings.Registry
	saved          *savedsettings.File
	memory         memory.Plan
	admin          *httpServer // the admin socket; nil without one
	adminRoutes    admin.Config

	clientConnState func(net.Conn, http.ConnState)

	logDropped func() uint64
	conditions condition.Set // of the daemon and its member
	loads      *loads.Tracker
	events     *event.Log

	features     []Feature
	host         Host
	hooks        []Hooks
	stopFeatures func()

	initialized bool // the data directory already had a WAL

	peerMux  atomic.Pointer[http.ServeMux] // written by Start, read by the peer servers
	stopping atomic.Bool                   // Stop has been called
	failures chan error                    // holds the first listener failure
	tasks    sync.WaitGroup
	cancel   context.CancelFunc // ends the tasks of Serve

	metricsHandler atomic.Pointer[http.Handler] // written by Start, read by the metrics servers
	adminHandler   atomic.Pointer[http.Handler] // likewise, for the admin socket

	serving       chan struct{}      // closed by Serve
	cancelClients context.CancelFunc // ends the task of startClients
}

// Listen binds the peer, client and metrics URLs. The daemon takes ownership of cfg. The caller must follow up with
// Start or Release. logDropped reports the number of dropped log lines. ctx may carry a machine.Machine.
func Listen(
	ctx context.Context, cfg *config.Config, features []Feature, log *zap.Logger, logDropped func() uint64,
) (*Daemon, error) {
	ignoreUnusable(cfg, features)
	logIgnored(log, cfg.Ignored)
	events := new(event.Log)
	log = events.Tap(log)
	d := &Daemon{
		loads: loads.NewTracker(), features: features, stopFeatures: func() {},
		cfg: cfg, log: log, events: events, metrics: metrics.New(cfg.Metrics == "extensive"),
		failures: make(chan error, 1), cancel: func() {}, serving: make(chan struct{}), cancelClients: func() {},
		logDropped: logDropped, machine: machine.FromContext(ctx),
	}
	d.metrics.SetLogDropped(logDropped)
	d.LimitMemory(memory.Given(cfg.Number(memory.Setting)))
	var err error
	if d.initialized, err = inspectDataDir(cfg, log); err != nil {
		return nil, err
	}
	if err := prepare(cfg, d.initialized); err != nil {
		return nil, err
	}
	if err := d.listen(context.WithoutCancel(ctx)); err != nil { // TLS handshakes keep using the context
		d.Release()
		return nil, err
	}
	return d, nil
}

// open opens the data directory and builds the member and its services without running them.
func (d *Daemon) open(ctx context.Context) error {
	if err := d.attachFeatures(); err != nil {
		return err
	}
	if err := d.buildTracer(); err != nil {
		return err
	}
	tokens, err := d.tokens()
	if err != nil {
		d.logStartError("failed to create token provider", err)
		return err
	}
	cfg := d.memberConfig()
	cfg.Tokens, cfg.AwaitReaders, cfg.OwnsProcess = tokens, d.AwaitReaders, d.OwnsProcess
	if d.member, err = member.New(ctx, cfg); err != nil {
		d.logStartError("bootstrap failed", err)
		for _, h := range d.hooks {
			if h.StartFailed != nil {
				h.StartFailed(ctx, err)
			}
		}
		return err
	}
	if err := d.buildServices(ctx); err != nil {
		return err
	}
	// These values precede the first entry and the first backup, which a quota or a retention from a flag could harm.
	if err := d.settings.Begin(d.tuned()); err != nil {
		return fmt.Errorf("--tune: %w", err)
	}
	d.restoreSaved()
	return d.listenAdmin(ctx)
}

// Start opens the data directory, starts the member and serves everything but the client URLs. ctx applies to startup
// only. On failure, Start calls Release.
func (d *Daemon) Start(ctx context.Context) error {
	logStart(d.cfg, d.memory.Derived, d.log, d.initialized)
	logMemory(d.log, &d.memory)
	if err := d.open(ctx); err != nil {
		d.Release()
		return err
	}
	ctx = context.WithoutCancel(ctx)
	d.setStaticMetrics()
	message := "starting local member"
	if d.member.Existing() {
		message = "restarting local member"
	}
	d.log.Info(message, zap.String("local-member-id", text.Hex(d.member.MemberID())),
		zap.String("cluster-id", text.Hex(d.member.ClusterID())), zap.Uint64("commit-index", d.member.CommitIndex()))
	d.warnPeerURLMismatch()
	for _, h := range d.hooks {
		if h.Starting != nil {
			h.Starting()
		}
	}
	d.runTracer(ctx)
	d.serveWhileJoining()
	d.member.Start(ctx)
	d.servePeersAndMetrics()
	d.serveAdmin(d.host.Audit.HTTP(admin.CheckDataDir(d.cfg.DataDir, d.whileJoining(admin.Local(d.adminRoutes)))))
	d.startClients(ctx)
	d.runFeatures(ctx)
	return nil
}

// startClients serves the client URLs as soon as Serve is called or the member is isolated. A member that merely
// catches up accepts no connections, so that clients keep using the others.
func (d *Daemon) startClients(ctx context.Context) {
	ctx, d.cancelClients = context.WithCancel(ctx)
	d.tasks.Go(func() { d.others.Run(ctx, d.member.Ready()) })
	d.watchDeliveries(ctx)
	d.tasks.Go(func() {
		select {
		case <-d.serving:
		case <-d.member.Isolated():
		case <-ctx.Done():
			return
		}
		if err := d.clients.Serve(ctx, d.endpoints, d.handler); err != nil {
			d.report(fmt.Errorf("serve clients: %w", err))
		}
	})
}

func (d *Daemon) report(err error) {
	select {
	case d.failures <- err:
	default: // only the first failure is reported
	}
}

// Serve starts serving clients and the background tasks of a ready member. Until then, client connections queue,
// unless the member has restarted without a quorum.
func (d *Daemon) Serve(ctx context.Context) {
	ctx, d.cancel = context.WithCancel(ctx)
	close(d.serving)
	d.tasks.Go(func() { watchDescriptors(ctx, d.metrics, d.log) })
}

// Stop shuts down in etcd's order: client URLs, metrics URLs, member, peer URLs. In-flight client calls have grace to
// finish. It returns the member's failure, if any.
func (d *Daemon) Stop(grace time.Duration) error {
	names := []zap.Field{
		zap.String("name", d.cfg.Name), zap.String("data-dir", d.cfg.DataDir),
		zap.Strings("advertise-peer-urls", d.cfg.AdvertisePeerURLs.Strings()),
		zap.Strings("advertise-client-urls", d.cfg.AdvertiseClientURLs.Strings()),
	}
	d.log.Info("closing etcd server", names...)
	d.stopping.Store(true)
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	d.clients.Shutdown(ctx)
	cancel()
	d.stopFeatures()
	d.cancelClients()
	d.cancel()
	for _, s := range d.metricsServers {
		s.stop()
	}
	if d.admin != nil {
		d.admin.stop()
	}
	d.settings.Close()
	if d.local != nil {
		_ = d.local.Close()
	}
	ctx, cancel = context.WithTimeout(context.Background(), d.cfg.RequestTimeout()+stopExtra)
	err := d.member.Stop(ctx)
	cancel()
	for _, h := range d.hooks {
		if h.Stopped != nil {
			h.Stopped(err)
		}
	}
	for _, s := range d.peers {
		d.log.Info("stopping serving peer traffic", zap.String("address", s.listener.Addr().String()))
		s.stop()
		d.log.Info("stopped serving peer traffic", zap.String("address", s.listener.Addr().String()))
	}
	d.peerClient.close()
	d.credentials.Stop()
	d.tracer.Close()
	for _, e := range d.endpoints {
		_ = e.Close() // not served if the member failed before it was ready
	}
	d.tasks.Wait()
	d.closeFeatures()
	d.log.Info("closed etcd server", names...)
	return err
}

// Release frees the resources of a daemon that was not started.
func (d *Daemon) Release() {
	d.credentials.Stop()
	if d.member != nil {
		d.member.Abandon()
	}
	for _, s := range slices.Concat(d.peers, d.metricsServers) {
		s.stop()
	}
	if d.admin != nil {
		d.admin.stop()
	}
	for _, e := range d.endpoints {
		_ = e.Close()
	}
	if d.peerClient != nil {
		d.peerClient.close()
	}
	if d.local != nil {
		_ = d.local.Close()
	}
	if d.clients != nil {
		d.clients.Shutdown(context.Background())
	}
	d.tasks.Wait()
	d.closeFeatures()
}

// Member returns the member of a started daemon.
func (d *Daemon) Member() *member.Member { return d.member }

// Failures delivers the first error that ends a listener. The receiver should call Stop.
func (d *Daemon) Failures() <-chan error { return d.failures }
