package proxy

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"sluice/internal/sockets"
	"sluice/runtime/address"
	"sluice/server/cli/subprogram"
	"sluice/server/conn/tlsconfig"
)

// Verb is the first argument that means this package.
const Verb = "grpc-proxy"

// Host is what the program does for the proxy.
type Host struct {
	Ready func(*zap.Logger) // tells the init system that clients are served
	// Certificate makes a certificate for hosts in dir, or takes the one that is there. It is called again to renew
	// a certificate that is about to expire.
	Certificate func(
		dir string, hosts []string, now time.Time, valid time.Duration, log *zap.Logger,
	) (cert, key string, err error)
	// Network opens the listeners; nil is the system's. DialOptions are added to those of all gRPC connections.
	Network     sockets.Network
	DialOptions []grpc.DialOption
}

// options are what the flags say.
type options struct {
	settings
	discovery subprogram.Discovery
	clients   clients
	cluster   cluster
	debug     bool
	files     tlsconfig.Set // the TLS files that the flags name
}

func (o *options) addFlags(fs *pflag.FlagSet) {
	o.discovery.AddFlags(fs)
	o.clients.addFlags(fs)
	o.cluster.addFlags(fs)
	fs.StringVar(&o.advertise, "advertise-client-url", "127.0.0.1:23790",
		"address to advertise in the member list; empty lists the cluster's members")
	fs.StringVar(&o.prefix, "resolver-prefix", "", "prefix of the keys under which proxies register, the same for all")
	fs.IntVar(&o.ttl, "resolver-ttl", 0, "TTL of a proxy's registration, in seconds")
	fs.StringVar(&o.namespace, "namespace", "", "prefix added to all keys and hidden from clients")
	fs.DurationVar(&o.syncEvery, "endpoints-auto-sync-interval", 0,
		"interval between updates of the endpoints from the member list; 0 disables them")
	fs.IntVar(&o.requestMax, "max-send-bytes", 1536<<10, "maximum size of a request to the cluster, in bytes")
	fs.Uint32Var(&o.streamsMax, "max-concurrent-streams", math.MaxUint32,
		"maximum number of concurrent streams per client connection")
	fs.DurationVar(&o.pingPause, "grpc-keepalive-min-time", 5*time.Second,
		"minimum interval that a client must leave between pings")
	fs.DurationVar(&o.pingEvery, "grpc-keepalive-interval", 2*time.Hour,
		"interval between pings to a client; 0 uses gRPC's default")
	fs.DurationVar(&o.pingMax, "grpc-keepalive-timeout", 20*time.Second,
		"timeout of a ping to a client; 0 uses gRPC's default")
	fs.StringVar(&o.leasing, "experimental-leasing-prefix", "",
		"key prefix under which proxies coordinate their read caches")
	fs.BoolVar(&o.ordered, "experimental-serializable-ordering", false,
		"never return an older revision than an earlier serializable read did")
	fs.BoolVar(&o.logCalls, "experimental-enable-grpc-logging", false, "log every call: method, client, status and time")
	fs.BoolVar(&o.pprof, "enable-pprof", false, "serve profiles under /debug/pprof/")
	fs.BoolVar(&o.debug, "debug", false, "log at debug level")
}

// Command returns the verb.
func Command(host Host) *cobra.Command {
	var o options
	return subprogram.Command{
		Name: Verb, Short: "Run a gRPC proxy in front of a cluster.",
		Long: "proxy the etcd API for a cluster", Start: "start the proxy", Flags: o.addFlags,
		Debug: func() bool { return o.debug },
		Run:   func(s subprogram.Session) error { return o.run(s, host) },
	}.Build()
}

// Serve runs a proxy with the flags of the start command, until ctx ends. Unlike Command, it leaves signals alone.
func Serve(ctx context.Context, flags []string, log *zap.Logger, host Host) error {
	var o options
	set := pflag.NewFlagSet(Verb, pflag.ContinueOnError)
	o.addFlags(set)
	if err := set.Parse(flags); err != nil {
		return err
	}
	return o.run(subprogram.Session{Log: log, Wait: func(failed context.Context) {
		select {
		case <-ctx.Done():
		case <-failed.Done():
		}
	}}, host)
}

func (o *options) check() error {
	switch {
	case o.prefix != "" && o.ttl < 1:
		return fmt.Errorf("invalid resolver-ttl %d", o.ttl)
	case o.prefix == "" && o.ttl > 0:
		return fmt.Errorf("invalid resolver-prefix %q", o.prefix)
	case o.prefix != "" && o.advertise == "":
		return fmt.Errorf("invalid advertise-client-url %q", o.advertise)
	case o.requestMax <= 0:
		return fmt.Errorf("--max-send-bytes must be greater than 0 (set to %d)", o.requestMax)
	}
	_, err := o.clients.tlsOptions()
	return err
}

func (o *options) run(s subprogram.Session, host Host) error {
	if err := o.check(); err != nil {
		return err
	}
	o.advertise = address.UnbracketIPv4(o.advertise)
	ctx, failed := context.WithCancelCause(context.Background())
	defer failed(nil)
	o.files.Logger = s.Log
	o.files.Start()
	defer o.files.Stop()
	secure, err := o.clients.tls(&o.files, host, s.Log)
	if err != nil {
		return err
	}
	l, monitor, err := o.clients.bind(ctx, host.Network, secure, s.Log)
	if err != nil {
		return err
	}
	p, web, err := o.connect(s.Log, host.DialOptions)
	if err != nil {
		l.close()
		if monitor != nil {
			monitor.Close()
		}
		return err
	}
	if o.advertise != "" {
		web.self, err = clientv3.New(clientv3.Config{
			Endpoints: []string{o.advertise}, TLS: o.clients.selfTLS(secure), Logger: s.Log.Named("self"),
			DialOptions: host.DialOptions,
		})
		if err != nil {
			s.Log.Warn("the advertised address is of no use to clients",
				zap.String("advertise-client-url", o.advertise), zap.Error(err))
		}
	}
	p.serve(l, monitor, web, failed)
	s.Log.Info("started gRPC proxy", zap.String("address", o.clients.listen))
	host.Ready(s.Log)
	s.Wait(ctx)
	p.stop()
	return context.Cause(ctx) // nil after a signal
}

// connect makes the proxy and its pages.
func (o *options) connect(log *zap.Logger, extra []grpc.DialOption) (*proxy, *pages, error) {
	targets, err := o.discovery.Targets(o.cluster.ca, log)
	if err != nil {
		return nil, nil, err
	}
	var endpoints []string
	for _, t := range targets {
		endpoints = append(endpoints, address.UnbracketIPv4(t.URL))
	}
	if len(endpoints) == 0 {
		return nil, nil, clientv3.ErrNoAvailableEndpoints
	}
	secure, err := o.cluster.tls(&o.files)
	if err != nil {
		return nil, nil, err
	}
	config := o.cluster.config(endpoints, secure, o.requestMax, log)
	config.DialOptions = append(config.DialOptions, extra...)
	p, err := newProxy(o.settings, config, log)
	if err != nil {
		return nil, nil, err
	}
	p.meters.registry.MustRegister(o.files.Collector())
	members := &http.Transport{}
	if secure != nil {
		members.DialTLSContext = secure.DialContext
	}
	web := &pages{
		log: log, cluster: p.client, secure: secure != nil, meters: p.meters,
		members: &http.Client{Transport: members},
	}
	return p, web, nil
}
