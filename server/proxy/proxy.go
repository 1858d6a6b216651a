// Package proxy is the verb "grpc-proxy" of the daemon's program: it serves the etcd API to clients, and answers from
// an etcd cluster. Many clients become few connections to the cluster, and many watches of the same keys one.
//
// A call is forwarded as it is, with its metadata: token, trace and requirement of a leader. What is not, is in a table
// of handlers: watches and renewals of leases, which are shared (feed.go, keepalive.go); calls with keys in them when
// --namespace puts a prefix before all keys; the member list when the proxies stand in for the members; reads when
// --experimental-leasing-prefix or --experimental-serializable-ordering asks for more than the cluster promises.
//
// Equal watches share a feed, and feeds with the same credentials share a few streams to the cluster (upstream.go). A
// client that does not read costs one bounded queue, whatever its watchers (pause.go). Calls that may never end have
// connections of their own, and get more at a member's limit on streams (pool.go).
//
// Two differences from etcd's proxy are on purpose. Serializable reads are not cached, so that none is older than what
// a member would answer. The names of Lock and Election are in the namespace, too, and calls that would reach
// beyond it are refused (confine.go).
//
// Rule: contract/operations.md section 1.8; contract/client-api.md.
package proxy

import (
	"context"
	"errors"
	"io"
	stdlog "log"
	"math"
	"net"
	"net/http"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"sluice/server/conn/clientconn"
	"sluice/server/conn/drain"
	"sluice/server/conn/transport"
)

const (
	// headerMax is how long a client may take to begin a connection or to send the headers of an HTTP request.
	headerMax = 10 * time.Second
	// stopMax is how long calls may take to end when the proxy stops. Watches and keepalives end at once.
	stopMax = 5 * time.Second
)

// settings are what a proxy serves by.
type settings struct {
	namespace  string        // put before all keys
	advertise  string        // what the member list shows; empty: the members themselves
	prefix     string        // under which the proxies are registered; empty: they are not
	ttl        int           // of the registration, in seconds
	leasing    string        // prefix of the keys that say who caches what; empty: nobody does
	ordered    bool          // serializable reads never go back in time
	syncEvery  time.Duration // 0: the endpoints stay as they are
	streamsMax uint32        // of a connection
	requestMax int           // bytes
	logCalls   bool
	pprof      bool
	pingPause  time.Duration // between two pings of a client; 0: clients may ping at will
	pingEvery  time.Duration // to clients; 0 is grpc's default, as it is of pingMax
	pingMax    time.Duration // how long a client may take to answer
}

// proxy is a running proxy.
type proxy struct {
	settings
	log      *zap.Logger
	client   *clientv3.Client // to the cluster; its KV, Watcher and Lease are in the namespace
	conn     *grpc.ClientConn // the client's, for calls that end by themselves
	lasting  *pool            // for watches, other streams and waits for a lock
	renewals *pool            // for the streams that renew leases
	keys     namespace
	meters   *meters
	hub      *hub
	pulses   *pulses
	handlers map[string]handler // by full method name; what is not there is forwarded
	grpc     *grpc.Server       // on connections of its own
	within   *grpc.Server       // on those of net/http: it cannot stop gracefully
	web      *pages
	sites    []*http.Server
	calls    drain.GRPC    // of grpc
	requests drain.HTTP    // of sites
	sockets  drain.Sockets // of grpc and sites, except the monitor
	locks    drain.Work    // recent requests for a lock or an election

	ctx     context.Context // of watches, keepalives and tasks; ended by stop
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// newProxy makes a proxy that answers from the cluster that config describes.
func newProxy(s settings, config clientv3.Config, log *zap.Logger) (*proxy, error) {
	client, err := clientv3.New(config)
	if err != nil {
		return nil, err
	}
	p := &proxy{
		settings: s, log: log, client: client, conn: client.ActiveConnection(),
		lasting: newPool(config), renewals: newPool(config),
		keys: namespace(s.namespace), meters: newMeters(),
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.hub = newHub(p.ctx, p.lasting, p.keys, p.meters)
	p.pulses = newPulses(p.ctx, p.renewals)
	p.meters.watch(p.hub)
	p.keys.apply(client)
	p.handlers = map[string]handler{
		"/etcdserverpb.Watch/Watch":          p.watch,
		"/etcdserverpb.Lease/LeaseKeepAlive": p.keepAlive,
		"/v3lockpb.Lock/Unlock":              unary(p.unlock),
	}
	if s.advertise != "" {
		p.handlers["/etcdserverpb.Cluster/MemberList"] = unary(p.memberList)
	}
	if s.namespace != "" {
		p.keys.addHandlers(p)
	}
	if s.namespace != "" || s.leasing != "" || s.ordered {
		if err := p.serveKV(); err != nil {
			p.cancel()
			client.Close()
			return nil, err
		}
	}
	options := []grpc.ServerOption{
		grpc.ForceServerCodecV2(codec{}), grpc.UnknownServiceHandler(p.call),
		grpc.MaxConcurrentStreams(s.streamsMax), grpc.MaxRecvMsgSize(s.requestMax), grpc.MaxSendMsgSize(math.MaxInt32),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime: max(s.pingPause, 0), PermitWithoutStream: true, // 0 selects grpc's default
		}),
	}
	if s.pingEvery > 0 && s.pingMax > 0 {
		options = append(options, grpc.KeepaliveParams(keepalive.ServerParameters{Time: s.pingEvery, Timeout: s.pingMax}))
	}
	p.within = grpc.NewServer(options...)
	options = append(options, grpc.Creds(p.calls.Credentials(clientconn.Credentials(nil))))
	p.grpc = grpc.NewServer(options...)
	return p, nil
}

// serve serves clients on l, and HTTP on it and on monitor, if there is one. failed is told of a listener that fails.
func (p *proxy) serve(l *listener, monitor net.Listener, web *pages, failed func(error)) {
	p.web = web
	run := func(serve func() error) {
		p.running.Go(func() {
			err := serve()
			if err == nil || errors.Is(err, net.ErrClosed) || errors.Is(err, http.ErrServerClosed) ||
				errors.Is(err, grpc.ErrServerStopped) {
				return
			}
			p.log.Error("listener failed", zap.Error(err))
			failed(err)
		})
	}
	run(func() error { return l.run(&p.sockets) })
	run(func() error { return p.grpc.Serve(l.grpc) })
	handler := web.handler(p.pprof)
	site := func(l net.Listener, handler http.Handler) {
		server := &http.Server{
			Handler: handler, ReadHeaderTimeout: headerMax, ErrorLog: stdlog.New(io.Discard, "", 0),
			ConnContext: clientconn.NewContext,
		}
		p.requests.Track(server)
		transport.ServeHTTP2(server)
		p.sites = append(p.sites, server)
		run(func() error { return server.Serve(l) })
	}
	site(l.http, p.route(handler))
	if monitor != nil {
		site(monitor, handler)
	}
	if p.syncEvery > 0 {
		p.running.Go(p.syncEndpoints)
	}
	if p.prefix != "" {
		p.running.Go(p.register)
	}
}

// stop ends watches and keepalives, whose clients then go elsewhere, lets other calls end, and closes everything.
func (p *proxy) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), stopMax)
	defer cancel()
	p.disconnect(ctx)
	p.hub.running.Wait()
	p.pulses.running.Wait()
	p.running.Wait()
	p.web.close()
	p.lasting.close()
	p.renewals.close()
	p.client.Close()
}

// disconnect waits for the calls in flight and for the delivery of their responses, until ctx ends. It closes the
// connections that have only open-ended calls left, such as long waits for a lock.
func (p *proxy) disconnect(ctx context.Context) {
	release, start := p.sockets.BeginStop(ctx), time.Now()
	p.cancel()
	var stopping sync.WaitGroup
	stopping.Go(p.grpc.GracefulStop)
	for _, site := range p.sites {
		stopping.Go(func() {
			drain.ShutdownHTTP(ctx, site)
			site.Close()
		})
	}
	busy := func() bool { return p.calls.Busy(start, &p.sockets) }
	drain.Settle(ctx, p.sockets.Any, busy, p.requests.Wait, p.locks.WaitSteps)
	p.requests.Disconnect()
	stopping.Go(p.grpc.Stop) // closing TLS writes, and may wait
	release()
	stopping.Wait()
	p.within.Stop()
}

// errStopping ends the calls that would last. Clients try again, elsewhere if they know another endpoint.
var errStopping = status.Error(codes.Unavailable, "grpc-proxy: stopping")
