package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"sluice/server/proxy"
	"sluice/tests/testkit/simtcp"
)

// Host is a machine for clients or a proxy.
type Host struct {
	Addr netip.Addr
	HTTP *http.Client

	cluster *Cluster
	net     *simtcp.Process
}

// NewHost returns a machine with an address of its own.
func (c *Cluster) NewHost() *Host {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hosts++
	h := &Host{Addr: netip.AddrFrom4([4]byte{10, 0, 1, byte(c.hosts)}), cluster: c}
	h.net = c.Net.Start(h.Addr)
	h.HTTP = &http.Client{Transport: &http.Transport{
		TLSClientConfig: c.tls, MaxIdleConnsPerHost: 8,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return h.dial(ctx, address) },
	}}
	return h
}

func (h *Host) dial(ctx context.Context, address string) (net.Conn, error) {
	return h.net.Dial(ctx, &net.Dialer{Timeout: 5 * time.Second}, "tcp", address)
}

// DialOptions make a gRPC client connect from this host. It reconnects within a second, whereas gRPC's default backoff
// would keep it away from a restarted member for minutes.
func (h *Host) DialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithContextDialer(h.dial),
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: 2 * time.Second, Backoff: backoff.Config{
			BaseDelay: 100 * time.Millisecond, Multiplier: 1.5, Jitter: 0.2, MaxDelay: time.Second,
		}}),
	}
}

// GRPC returns a connection to the member or proxy at url.
func (h *Host) GRPC(url string) *grpc.ClientConn {
	scheme, address, _ := strings.Cut(url, "://")
	security := insecure.NewCredentials()
	if scheme == "https" {
		security = credentials.NewTLS(h.cluster.tls)
	}
	conn, err := grpc.NewClient("passthrough:///"+address, append(h.DialOptions(),
		grpc.WithTransportCredentials(security), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 10 * time.Second}))...)
	must(err)
	return conn
}

// Get returns a page. token may be empty.
func (h *Host) Get(ctx context.Context, url, token string) ([]byte, error) {
	response, err := h.request(ctx, http.MethodGet, url, token, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	page, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %.200s", url, response.Status, page)
	}
	return page, err
}

func (h *Host) request(ctx context.Context, method, url, token string, body io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return nil, err
	}
	if token != "" {
		request.Header.Set("Authorization", token)
	}
	return h.HTTP.Do(request)
}

// ProxyURL is where ServeProxy listens.
func (h *Host) ProxyURL() string { return "http://" + netip.AddrPortFrom(h.Addr, 23790).String() }

// ServeProxy runs sluice grpc-proxy with further flags, until ctx ends.
func (h *Host) ServeProxy(ctx context.Context, members []*Member, flags ...string) error {
	var endpoints []string
	for _, m := range members {
		endpoints = append(endpoints, m.ClientURL)
	}
	flags = append(flags, "--endpoints="+strings.Join(endpoints, ","), "--advertise-client-url=",
		"--listen-addr="+strings.TrimPrefix(h.ProxyURL(), "http://"))
	if h.cluster.TLS {
		flags = append(flags, "--cacert="+h.cluster.certFile())
	}
	return proxy.Serve(ctx, flags, h.cluster.Logger.Named("proxy"), proxy.Host{
		Ready: func(*zap.Logger) {}, Network: h.net, DialOptions: []grpc.DialOption{grpc.WithContextDialer(h.dial)},
	})
}
