package daemon

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"

	"go.uber.org/zap"

	"sluice/server/config"
	"sluice/server/conn/connlimit"
	"sluice/server/conn/tlsconfig"
	"sluice/server/conn/transport"
	"sluice/stages/replicate/peer"
)

// listen binds the peer, client and metrics URLs, in etcd's order.
func (d *Daemon) listen(ctx context.Context) error {
	c := d.cfg
	selfSigned := c.PeerAutoTLS && c.PeerTLS.Empty()
	d.credentials.Logger = d.log
	d.credentials.Start()
	d.metrics.Registry().MustRegister(d.credentials.Collector())
	if err := autoCertificates(c, &d.credentials, d.log); err != nil {
		return err
	}
	peerTLS, err := tlsConfig(c, &d.credentials, c.PeerTLS)
	if err != nil {
		return err
	}
	if d.dialTLS, err = peerClientTLS(c, &d.credentials, selfSigned); err != nil {
		return err
	}
	d.dialTLS.ServerName = peerServerName(c)
	clientTLS, err := tlsConfig(c, &d.credentials, c.ClientTLS)
	if err != nil {
		return err
	}
	if c.SocketReusePort || c.SocketReuseAddress {
		d.log.Info("configuring socket options",
			zap.Bool("reuse-address", c.SocketReuseAddress), zap.Bool("reuse-port", c.SocketReusePort))
	}
	limits, err := connlimit.ForProcess(d.log)
	if err != nil {
		return err
	}
	d.metrics.Registry().MustRegister(limits)
	d.conditions.Probe("connections", limits.Conditions)
	sockets := transport.ListenConfig{
		Client: withoutCovered(c.ListenClientURLs), HTTP: withoutCovered(c.ListenClientHTTPURLs), TLS: clientTLS,
		Rejected:  transport.LogRejected(d.log, "client"),
		ReusePort: c.SocketReusePort, ReuseAddress: c.SocketReuseAddress, Wrap: limits.Client.Wrap,
		Network: d.machine.Network,
	}
	if peerTLS != nil {
		peerTLS.NextProtos = []string{"http/1.1"} // the peer protocol is HTTP/1.1 only
	}
	if peerTLS != nil && !c.PeerSkipClientSANVerification {
		peerTLS = tlsconfig.VerifySAN(ctx, peerTLS)
	}
	d.log.Info("configuring peer listeners", zap.Strings("listen-peer-urls", c.ListenPeerURLs.Strings()))
	if d.peers, err = bindHTTP(ctx, transport.ListenConfig{
		TLS: peerTLS, Rejected: transport.LogRejected(d.log, "peer"), Network: d.machine.Network,
		ReusePort: c.SocketReusePort, ReuseAddress: c.SocketReuseAddress, Wrap: limits.Peer.Wrap,
	}, c.ListenPeerURLs); err != nil {
		d.logStartError("creating peer listener failed", err)
		return err
	}
	for _, s := range d.peers {
		s.listener = peer.ListenerWithTimeouts(s.listener, d.cfg.RaftReadTimeout, d.cfg.RaftWriteTimeout)
		s.connState = limits.Peer.CloseIdle
	}
	d.clientConnState = limits.Client.CloseIdle
	d.log.Info("configuring client listeners", zap.Strings("listen-client-urls", c.ListenClientURLs.Strings()))
	d.warnPlaintext()
	if d.endpoints, err = transport.Listen(ctx, sockets); err != nil {
		return err
	}
	if clientTLS != nil && !c.ClientSkipClientSANVerification {
		sockets.TLS = tlsconfig.VerifySAN(ctx, clientTLS) // of the metrics URLs only, as in etcd
	}
	sockets.Wrap = limits.Metrics.Wrap
	d.metricsServers, err = bindHTTP(ctx, sockets, c.ListenMetricsURLs)
	for _, s := range d.metricsServers {
		s.connState = limits.Metrics.CloseIdle
	}
	return err
}

// warnPlaintext warns about TLS settings that a plaintext client URL ignores.
func (d *Daemon) warnPlaintext() {
	for _, u := range d.cfg.ListenClientURLs {
		if config.Secure(u) {
			continue
		}
		if !d.cfg.ClientTLS.Empty() {
			d.log.Warn("scheme is http or unix while key and cert files are present; ignoring key and cert files",
				zap.String("client-url", u.String()))
		}
		if d.cfg.ClientTLS.ClientCertAuth {
			d.log.Warn("scheme is http or unix while --client-cert-auth is enabled; ignoring client cert auth for this URL",
				zap.String("client-url", u.String()))
		}
	}
}

func bindHTTP(ctx context.Context, sockets transport.ListenConfig, urls config.URLs) ([]*httpServer, error) {
	var servers []*httpServer
	for _, u := range withoutCovered(urls) {
		l, err := sockets.Bind(ctx, u)
		if err != nil {
			if config.Secure(u) && sockets.TLS == nil {
				err = fmt.Errorf("cannot listen on TLS for %s: %w", u.Host, err)
			}
			return servers, err
		}
		servers = append(servers, &httpServer{url: u, listener: l})
	}
	return servers, nil
}

// BoundURLs returns the client and peer listen URLs in configuration order, with the ports that were actually bound.
func (d *Daemon) BoundURLs() (clients, peers config.URLs) {
	var addresses []string // URLs that differ only in TLS share an endpoint
	for _, u := range d.cfg.ListenClientURLs {
		if covered(u, d.cfg.ListenClientURLs) {
			clients = append(clients, u)
			continue
		}
		address := u.Host
		if path, ok := config.Unix(u); ok {
			address = "unix://" + path
		}
		if !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
		clients = append(clients, withBoundPort(u, d.endpoints[slices.Index(addresses, address)].Addr()))
	}
	servers := d.peers
	for _, u := range d.cfg.ListenPeerURLs {
		if !covered(u, d.cfg.ListenPeerURLs) {
			u = withBoundPort(u, servers[0].listener.Addr())
			servers = servers[1:]
		}
		peers = append(peers, u)
	}
	return clients, peers
}

func withBoundPort(u url.URL, bound net.Addr) url.URL {
	if tcp, ok := bound.(*net.TCPAddr); ok {
		u.Host = net.JoinHostPort(u.Hostname(), strconv.Itoa(tcp.Port))
	}
	return u
}
