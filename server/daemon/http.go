package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	stdlog "log"
	"net"
	"net/http"
	"net/url"
	"time"

	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/server/access/browser"
	"sluice/server/conn/drain"
	"sluice/server/conn/transport"
)

const (
	// httpShutdownTimeout bounds the wait for in-flight peer, metrics and admin requests.
	httpShutdownTimeout = time.Second
	readHeaderTimeout   = 10 * time.Second
)

// httpServer serves a peer URL, a metrics URL or the admin socket.
type httpServer struct {
	url      url.URL
	listener net.Listener
	server   *http.Server // nil until it is served

	connState func(net.Conn, http.ConnState) // may be nil
	conns     drain.HTTP
}

func newHTTPServer(handler http.Handler) *http.Server {
	return &http.Server{Handler: handler, ReadHeaderTimeout: readHeaderTimeout, ErrorLog: stdlog.New(io.Discard, "", 0)}
}

// stop drains in-flight requests and releases the address.
func (s *httpServer) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), httpShutdownTimeout)
	defer cancel()
	if s.server != nil {
		s.conns.Disconnect() // net/http would wait for a connection that has sent no request
		drain.ShutdownHTTP(ctx, s.server)
		if ctx.Err() != nil {
			_ = s.server.Close()
		}
	}
	_ = s.listener.Close() // already closed if Serve has run
}

// AcceptPeers starts accepting peer connections. Until Start has succeeded, requests get status 503.
//
// Calling it is optional. A new member queries its peers during Start, and would wait for a timeout on each peer that
// is bound but not accepting.
func (d *Daemon) AcceptPeers() {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if mux := d.peerMux.Load(); mux != nil {
			mux.ServeHTTP(w, r)
			return
		}
		http.Error(w, "member is starting", http.StatusServiceUnavailable)
	})
	for _, s := range d.peers {
		if s.server == nil {
			d.log.Info("serving peer traffic", zap.String("address", s.listener.Addr().String()))
			d.serveHTTP(s, browser.Refuse(handler))
		}
	}
}

// servePeersAndMetrics serves the URLs that must respond before the member has a leader.
func (d *Daemon) servePeersAndMetrics() {
	d.log.Info("now serving peer/client/metrics",
		zap.String("local-member-id", text.Hex(d.member.MemberID())),
		zap.Strings("initial-advertise-peer-urls", d.cfg.AdvertisePeerURLs.Strings()),
		zap.Strings("listen-peer-urls", d.cfg.ListenPeerURLs.Strings()),
		zap.Strings("advertise-client-urls", d.cfg.AdvertiseClientURLs.Strings()),
		zap.Strings("listen-client-urls", d.cfg.ListenClientURLs.Strings()),
		zap.Strings("listen-metrics-urls", d.cfg.ListenMetricsURLs.Strings()))
	d.peerMux.Store(d.peerHandler())
	d.AcceptPeers()
	d.serveMetrics(d.whileJoining(d.metricsPages()))
}

// serveMetrics serves the metrics URLs with handler, in place of any earlier one.
func (d *Daemon) serveMetrics(handler http.Handler) {
	d.metricsHandler.Store(&handler)
	current := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		(*d.metricsHandler.Load()).ServeHTTP(w, r)
	})
	for _, s := range d.metricsServers {
		if s.server == nil {
			d.log.Info("serving metrics", zap.String("address", s.url.String()))
			d.serveHTTP(s, current)
		}
	}
}

func (d *Daemon) serveHTTP(s *httpServer, handler http.Handler) {
	s.server = newHTTPServer(handler)
	s.server.ConnState = s.connState
	s.conns.Track(s.server)
	transport.ServeHTTP2(s.server)
	d.tasks.Go(func() {
		if err := s.server.Serve(s.listener); err != nil && !errors.Is(err, http.ErrServerClosed) {
			d.report(fmt.Errorf("serve %s: %w", s.url.String(), err))
		}
	})
}
