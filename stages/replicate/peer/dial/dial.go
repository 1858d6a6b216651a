// Package dial makes the HTTP clients that members talk to each other with: HTTP/1.1 over TCP, TLS or a unix
// socket, with a limit for the dial and, where asked for, for every read and write. Redirects are not followed.
//
// Peer URLs with a path do not exist, save for unix sockets, whose file is host and path of the URL together.
//
// Rule: contract/disk-and-peer.md sections 11.1 and 11.10.
package dial

import (
	"context"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"sluice/internal/sockets"
)

// Config of a client.
type Config struct {
	// TLS is for https and unixs URLs; nil refuses them. NextProtos is ignored: peers speak HTTP/1.1 only.
	TLS *tls.Config
	// TLSSource, if set, replaces TLS. It is asked before each new connection.
	TLSSource TLSSource
	// Timeout of a dial, with the TLS handshake on top; 0 is 2 s: etcd's 1 s and its default election timeout.
	Timeout time.Duration
	// ReadTimeout and WriteTimeout limit each single read and write; 0 is no limit.
	ReadTimeout, WriteTimeout time.Duration
	// KeepIdle says that connections are kept for later requests. One with a ReadTimeout is never kept.
	KeepIdle bool
	// Local is the source address of TCP connections, nil for the system's choice.
	Local net.Addr
	// BufferBytes of reading and writing; 0 is net/http's 4 KiB.
	BufferBytes int
	// Sockets, if set, wraps every TCP connection.
	Sockets Sockets
	// Network opens the connections; nil is the system's.
	Network sockets.Network
}

// Sockets makes a TCP connection's reads and writes cheaper.
type Sockets interface{ Wrap(*net.TCPConn) net.Conn }

const (
	timeoutDefault = 2 * time.Second
	handshakeMax   = 10 * time.Second
	keepAlive      = 30 * time.Second
	idleConns      = 1024
	unixSuffix     = ".unix-socket"
)

// ErrNoTLS is returned for a URL that needs TLS by a client without.
var ErrNoTLS = errors.New("dial: URL requires TLS, but TLS is not configured")

// Client sends requests to members.
type Client struct {
	cfg    Config
	dialer net.Dialer
	pool   atomic.Pointer[http.Client] // replaced by Close, read by Do
}

// New makes a client. Close it.
func New(cfg Config) *Client {
	if cfg.Timeout == 0 {
		cfg.Timeout = timeoutDefault
	}
	cfg.TLS = withoutALPN(cfg.TLS)
	c := &Client{cfg: cfg, dialer: net.Dialer{Timeout: cfg.Timeout, KeepAlive: keepAlive, LocalAddr: cfg.Local}}
	c.pool.Store(c.newPool())
	return c
}

// newPool returns an HTTP client without connections.
func (c *Client) newPool() *http.Client {
	cfg := &c.cfg
	transport := &http.Transport{
		Proxy:               proxy,
		DialContext:         c.dial,
		DialTLSContext:      c.dialTLS,
		TLSClientConfig:     cfg.TLS, // behind a proxy
		TLSHandshakeTimeout: handshakeMax,
		MaxIdleConnsPerHost: idleConns,
		DisableCompression:  true,
		ReadBufferSize:      cfg.BufferBytes,
		WriteBufferSize:     cfg.BufferBytes,
	}
	if !cfg.KeepIdle || cfg.ReadTimeout != 0 {
		transport.MaxIdleConnsPerHost = -1
	}
	pool := &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	if cfg.TLSSource != nil {
		pool.Transport = &reloadingTransport{direct: transport, source: cfg.TLSSource}
	}
	return pool
}

// proxy is what the environment says, but never for a unix socket.
func proxy(r *http.Request) (*url.URL, error) {
	if strings.HasSuffix(r.URL.Hostname(), unixSuffix) {
		return nil, nil
	}
	return http.ProxyFromEnvironment(r)
}

// Do sends r and returns the response, whatever its status; its body is the caller's to close.
func (c *Client) Do(r *http.Request) (*http.Response, error) {
	pool := c.pool.Load()
	response, err := pool.Do(r)
	if pool != c.pool.Load() { // a request that races with Close makes the old pool keep its connections again
		pool.CloseIdleConnections()
	}
	return response, err
}

// Close closes the idle connections at once, and the others when their requests have finished. The client remains
// usable: later requests resolve the host's name again.
func (c *Client) Close() { c.pool.Swap(c.newPool()).CloseIdleConnections() }

// Direct says that no proxy stands between this member and the one that r goes to.
func Direct(r *http.Request) bool {
	u, err := proxy(r)
	return err == nil && u == nil
}

var bracketedIPv4 = regexp.MustCompile(`(://(?:[^/\s]*@)?)\[(\d{1,3}(?:\.\d{1,3}){3})\]`)

// UnbracketIPv4 rewrites each http://[10.0.0.1]:2380 in a text as http://10.0.0.1:2380. net/url no longer accepts such
// URLs, but an etcd that was built with an older Go may have stored them in the membership.
func UnbracketIPv4(text string) string {
	if !strings.Contains(text, "[") {
		return text
	}
	return bracketedIPv4.ReplaceAllString(text, "$1$2")
}

// URL is base, a member's URL, with the path of a request, in the form in which Request wants it.
func URL(base, path string) (u *url.URL, host string, err error) {
	u, err = url.Parse(UnbracketIPv4(strings.TrimSuffix(base, "/")))
	if err != nil {
		return nil, "", fmt.Errorf("parse peer URL: %w", err)
	}
	host = u.Host
	switch u.Scheme {
	case "http", "https":
	case "unix", "unixs":
		u.Scheme = strings.Replace(u.Scheme, "unix", "http", 1)
		u.Host = hex.EncodeToString([]byte(u.Host+u.Path)) + unixSuffix
		u.Path = ""
		if host == "" {
			host = "localhost"
		}
	default:
		return nil, "", fmt.Errorf("peer URL %s: unknown scheme %q", base, u.Scheme)
	}
	u.Path, u.RawPath = u.Path+path, ""
	return u, host, nil
}

// Request makes a request for path at base.
func Request(ctx context.Context, method, base, path string) (*http.Request, error) {
	u, host, err := URL(base, path)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, method, u.String(), nil)
	if err != nil {
		return nil, err
	}
	r.Host = host
	return r, nil
}

// Refused says that err is the answer of a machine on which nobody listens at the address any more: the
// connection was refused, or the unix socket's file is gone.
func Refused(err error) bool {
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "dial" {
		return false
	}
	return errors.Is(err, syscall.ECONNREFUSED) || op.Net == "unix" && errors.Is(err, fs.ErrNotExist)
}

// Unsent says that the request that ended with err has certainly not reached anybody: no connection was made.
func Unsent(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial" || errors.Is(err, ErrNoTLS) || errors.Is(err, errHandshake)
}

var errHandshake = errors.New("dial: TLS handshake")

func (c *Client) dial(ctx context.Context, network, address string) (net.Conn, error) {
	network, address, err := place(network, address)
	if err != nil {
		return nil, err
	}
	d := &c.dialer
	if network == "unix" {
		d = &net.Dialer{Timeout: c.cfg.Timeout}
	}
	conn, err := sockets.OrSystem(c.cfg.Network).Dial(ctx, d, network, address)
	if err != nil {
		return nil, err
	}
	if tcp, ok := conn.(*net.TCPConn); ok && c.cfg.Sockets != nil {
		conn = c.cfg.Sockets.Wrap(tcp)
	}
	if c.cfg.ReadTimeout == 0 && c.cfg.WriteTimeout == 0 {
		return conn, nil
	}
	return &timedConn{conn, c.cfg.ReadTimeout, c.cfg.WriteTimeout}, nil
}

// place turns the address that URL made back into the unix socket that it stands for.
func place(network, address string) (string, string, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return network, address, nil
	}
	file, ok := strings.CutSuffix(host, unixSuffix)
	if !ok {
		return network, address, nil
	}
	path, err := hex.DecodeString(file)
	if err != nil {
		return "", "", fmt.Errorf("address %s: %w", address, err)
	}
	return "unix", string(path), nil
}

func (c *Client) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	cfg := c.cfg.tlsConfig()
	if cfg == nil {
		return nil, ErrNoTLS
	}
	conn, err := c.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if cfg.ServerName == "" {
		cfg.ServerName = serverName(address)
	}
	if c.cfg.TLSSource != nil {
		c.cfg.TLSSource.CloseWhenRevoked(conn, cfg)
	}
	secure := tls.Client(conn, cfg)
	limited, cancel := context.WithTimeout(ctx, handshakeMax)
	defer cancel()
	if err := secure.HandshakeContext(limited); err != nil {
		conn.Close()
		return nil, fmt.Errorf("%w: %w", errHandshake, err)
	}
	return secure, nil
}

// serverName is the host whose certificate is expected. For a unix socket it is the host part of its name.
func serverName(address string) string {
	if network, path, err := place("tcp", address); err == nil && network == "unix" {
		address = path
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}

// timedConn limits each single read and write.
type timedConn struct {
	net.Conn
	read, write time.Duration
}

func (c *timedConn) Read(p []byte) (int, error) {
	if c.read > 0 {
		if err := c.SetReadDeadline(time.Now().Add(c.read)); err != nil {
			return 0, err
		}
	}
	return c.Conn.Read(p)
}

func (c *timedConn) Write(p []byte) (int, error) {
	if c.write > 0 {
		if err := c.SetWriteDeadline(time.Now().Add(c.write)); err != nil {
			return 0, err
		}
	}
	return c.Conn.Write(p)
}
