package daemon

import (
	"context"
	"net/http"
	"sync"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/internal/loads"
	"sluice/runtime/member"
	"sluice/runtime/settings"
	"sluice/runtime/workers/system"
	"sluice/runtime/workers/worker"
	"sluice/server/access/auditing"
	"sluice/server/admin"
	"sluice/server/config"
	"sluice/server/conn/tlsconfig"
	"sluice/server/memory"
	"sluice/server/report"
	"sluice/server/rpc"
	"sluice/server/web"
	"sluice/stages/replicate/peer"
	"sluice/tracing/metrics"
	"sluice/tracing/traceloss"
	"sluice/tracing/tracer"
)

// Feature is an optional part of the program. The daemon imports none: package features lists them, and the program
// passes that list to Listen. Every field may be empty.
type Feature struct {
	Commands []Command
	// Check finds what would keep the feature from starting, without writing a file or using the network.
	Check func(*config.Config) CheckResult
	// Attach is called at each start, before the data directory is opened.
	Attach func(*Host) (Hooks, error)
	// Advise judges the interval between two reports, for sluice tune and sluice bench.
	Advise func(now, since report.Report) report.Advice
}

// Command builds a subcommand of the program. Package cmdline has its conventions.
type Command func() *cobra.Command

// Hooks are what a feature does in the life of one member, in this order. Each may be nil.
type Hooks struct {
	// StartFailed is called if the member cannot open its data or join its cluster. Only Close follows.
	StartFailed func(ctx context.Context, failure error)
	// Serve adds the feature's routes. Host.Built is set from now on.
	Serve func(pages *web.Config, admin *admin.Config)
	// MetricsURLs wraps the handler of the metrics URLs.
	MetricsURLs func(next http.Handler) http.Handler
	// Starting is called just before the stages run.
	Starting func()
	// Run runs until ctx ends. That happens after the clients have left, and the member stops only once Run returns.
	Run func(ctx context.Context)
	// Stopped gets the error with which the member has ended.
	Stopped func(failure error)
	Close   func()
}

// Host is what a feature can use of a daemon.
type Host struct {
	Config      *config.Config
	Log         *zap.Logger
	LogDropped  func() uint64
	Metrics     *metrics.Metrics
	Conditions  *condition.Set
	Events      *event.Log
	Clients     *loads.Tracker
	Initialized bool // the data directory already had a WAL
	// Audit is told of every call. Attach may replace it.
	Audit auditing.Log
	// Prefixes is member.Config.Prefixes, and Quotas returns the prefix quotas with their use. Attach may set them.
	Prefixes func(m *member.Member, env worker.Env, next system.Proposer) member.Prefixes
	Quotas   func() []report.PrefixQuota
	// Ignore ignores a setting that has failed with err, and reports whether it could. It cannot for a flag.
	Ignore func(setting string, err error) bool
	// Neighbours and Requests reach peers without the member's transport. They are set after Attach.
	Neighbours member.Neighbours
	Requests   member.RepairTransport

	*Built
}

// Built is the part of a Host that exists once the member is built.
type Built struct {
	Member    *member.Member
	Services  *rpc.Server
	Transport *peer.Transport
	Settings  *settings.Registry
	Tracer    *tracer.Tracer
	TraceLoss func() *traceloss.Window // returns nil while tracing is off
	Ceilings  map[string]int64         // the largest values of settings that fit the memory limit

	// CheckCaller returns nil for root and for the roles of the request's route. Without a token, it goes by the
	// certificate.
	CheckCaller     func(ctx context.Context, token string) error
	Alarms          func() []report.Alarm
	Credentials     func() []tlsconfig.State
	Memory          func() memory.Usage
	PeerURLMismatch func() string
	Process         func() report.Process
	SharedSettings  func() []report.SharedSetting
	Stopping        func() bool // true from the start of a stop, while calls still finish
}

func (d *Daemon) attachFeatures() error {
	d.host = Host{
		Config: d.cfg, Log: d.log, LogDropped: d.logDropped, Metrics: d.metrics, Conditions: &d.conditions,
		Events: d.events, Clients: d.loads, Initialized: d.initialized, Audit: auditing.Off, Ignore: d.ignoreFailed,
		Quotas: func() []report.PrefixQuota { return nil },
	}
	for _, f := range d.features {
		if f.Attach == nil {
			continue
		}
		hooks, err := f.Attach(&d.host)
		if err != nil {
			return err
		}
		d.hooks = append(d.hooks, hooks)
	}
	return nil
}

// serveFeatures lets the features add their routes.
func (d *Daemon) serveFeatures(pages *web.Config) {
	d.host.Built = &Built{
		Member: d.member, Services: d.clients, Transport: d.transport, Settings: d.settings, Tracer: d.tracer,
		TraceLoss: d.export.loss, Ceilings: d.memory.Ceilings, CheckCaller: d.checkCaller,
		Alarms: memberAdapter{d.member}.alarmMembers, Credentials: d.credentials.States, Memory: d.memoryUsage,
		PeerURLMismatch: d.peerURLMismatch, Process: d.process, SharedSettings: d.sharedSettings, Stopping: d.stopping.Load,
	}
	for _, h := range d.hooks {
		if h.Serve != nil {
			h.Serve(pages, &d.adminRoutes)
		}
	}
}

// metricsPages returns the handler of the metrics URLs.
func (d *Daemon) metricsPages() http.Handler {
	pages := d.roles().HTTP(d.web.Metrics())
	for _, h := range d.hooks {
		if h.MetricsURLs != nil {
			pages = h.MetricsURLs(pages)
		}
	}
	return pages
}

// runFeatures starts the features' goroutines, which d.stopFeatures ends and waits for.
func (d *Daemon) runFeatures(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	d.stopFeatures = func() {
		cancel()
		running.Wait()
	}
	for _, h := range d.hooks {
		if h.Run != nil {
			running.Go(func() { h.Run(ctx) })
		}
	}
}

func (d *Daemon) closeFeatures() {
	for _, h := range d.hooks {
		if h.Close != nil {
			h.Close()
		}
	}
}
