package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"slices"
	"sync/atomic"
	"syscall"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"sluice/internal/sockets"
	"sluice/server/conn/clientconn"
	"sluice/server/conn/tlsconfig"
)

// ListenConfig names the addresses on which clients are served.
type ListenConfig struct {
	// Client are the --listen-client-urls: gRPC, and HTTP too unless HTTP names addresses of its own.
	Client []url.URL
	// HTTP are the --listen-client-http-urls.
	HTTP []url.URL
	// TLS is used by the https and unixs schemes.
	TLS                     *tls.Config
	Rejected                Rejected // for listeners opened by Bind; may be nil
	ReusePort, ReuseAddress bool     // --socket-reuse-port, --socket-reuse-address
	// Wrap, if set, is applied to each socket below TLS.
	Wrap func(net.Listener) net.Listener
	// Network opens the sockets; nil is the system's.
	Network sockets.Network
}

// traffic is the set of protocols served on an address, either in plaintext or over TLS.
type traffic struct{ grpc, http bool }

func (t traffic) enabled() bool { return t.grpc || t.http }

// String is the text of the log field traffic.
func (t traffic) String() string {
	switch {
	case t.grpc && t.http:
		return "grpc+http"
	case t.grpc:
		return "grpc"
	}
	return "http"
}

// Endpoint is a bound address. Connections wait in its backlog until it is served.
type Endpoint struct {
	// Deliveries watches the connections. It may be nil, and must be set before Serve.
	Deliveries *clientconn.Deliveries

	listener      net.Listener
	tls           *tls.Config // nil in plaintext
	plain, secure traffic

	handle    atomic.Pointer[func(net.Conn)] // written by accept, read by its loop
	accepting errgroup.Group
}

// Addr returns the bound address.
func (e *Endpoint) Addr() net.Addr { return e.listener.Addr() }

// Close closes the listener. A Server closes the endpoints that it serves.
func (e *Endpoint) Close() error { return e.listener.Close() }

// Listen binds all addresses. An address listed with both http and https is bound once, and the first byte of each
// connection selects the scheme.
func Listen(ctx context.Context, cfg ListenConfig) (endpoints []*Endpoint, err error) {
	defer func() {
		if err != nil {
			for _, e := range endpoints {
				_ = e.Close()
			}
			endpoints = nil
		}
	}()
	byAddress := make(map[string]*Endpoint)
	add := func(u url.URL, t traffic) error {
		network, address, secure, err := addressOf(u)
		if err != nil {
			return err
		}
		if secure && cfg.TLS == nil {
			return fmt.Errorf(
				"TLS key/cert (--cert-file, --key-file) must be provided for client url %s with HTTPS scheme",
				u.String())
		}
		e := byAddress[network+"://"+address]
		if e == nil {
			l, err := cfg.bind(ctx, network, address)
			if err != nil {
				return err
			}
			e = &Endpoint{listener: l}
			if cfg.TLS != nil {
				e.tls = e.helloConfig(cfg.TLS)
			}
			byAddress[network+"://"+address] = e
			endpoints = append(endpoints, e)
		}
		protocols := &e.plain
		if secure {
			protocols = &e.secure
		}
		protocols.grpc, protocols.http = protocols.grpc || t.grpc, protocols.http || t.http
		return nil
	}
	for _, u := range cfg.Client {
		if err := add(u, traffic{grpc: true, http: len(cfg.HTTP) == 0}); err != nil {
			return endpoints, err
		}
	}
	for _, u := range cfg.HTTP {
		if err := add(u, traffic{http: true}); err != nil {
			return endpoints, err
		}
	}
	return endpoints, nil
}

// helloConfig extends base to choose the ALPN protocols per client. A client that offers only h2, as gRPC clients
// do, is not offered http/1.1. The offer is recorded on the connection.
func (e *Endpoint) helloConfig(base *tls.Config) *tls.Config {
	return tlsconfig.PerConnection(base, func(hello *tls.ClientHelloInfo, cfg *tls.Config) {
		c := hello.Conn.(*clientconn.Conn)
		c.OffersHTTP1 = len(hello.SupportedProtos) == 0 || slices.Contains(hello.SupportedProtos, "http/1.1")
		if e.secure.grpc && (!e.secure.http || !c.OffersHTTP1) {
			cfg.NextProtos = []string{"h2"}
		}
	})
}

func addressOf(u url.URL) (network, address string, secure bool, err error) {
	switch u.Scheme {
	case "http":
		return "tcp", u.Host, false, nil
	case "https":
		return "tcp", u.Host, true, nil
	case "unix":
		return "unix", u.Host + u.Path, false, nil
	case "unixs":
		return "unix", u.Host + u.Path, true, nil
	}
	return "", "", false, fmt.Errorf("listen on %s: unknown scheme %q", u.String(), u.Scheme)
}

// bind opens the socket. It first removes any Unix socket file left by a killed process.
func (cfg *ListenConfig) bind(ctx context.Context, network, address string) (net.Listener, error) {
	if network == "unix" {
		if err := os.Remove(address); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("remove stale socket %s: %w", address, err)
		}
	}
	lc := net.ListenConfig{Control: func(network, _ string, c syscall.RawConn) (err error) {
		if network == "unix" || !cfg.ReusePort && !cfg.ReuseAddress {
			return nil
		}
		ctrl := c.Control(func(fd uintptr) { err = cfg.socketOptions(int(fd)) })
		return errors.Join(ctrl, err)
	}}
	l, err := sockets.OrSystem(cfg.Network).Listen(ctx, &lc, network, address)
	if err != nil || cfg.Wrap == nil {
		return l, err
	}
	return cfg.Wrap(l), nil
}

func (cfg *ListenConfig) socketOptions(fd int) error {
	if cfg.ReuseAddress {
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
			return fmt.Errorf("set SO_REUSEADDR: %w", err)
		}
	}
	if cfg.ReusePort {
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1); err != nil {
			return fmt.Errorf("set SO_REUSEPORT: %w", err)
		}
	}
	return nil
}
