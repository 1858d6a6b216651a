// Package adminclient connects the commands that inspect a running member, such as sluice tune, to its /admin/ routes,
// over the admin socket or a client URL. It also defines their common flags.
package adminclient

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"slices"

	"sluice/internal/connflags"
	"sluice/internal/datadir"
	"sluice/server/admin"
	"sluice/server/admin/adminsocket"
)

// Target says how to reach a cluster.
type Target struct {
	// Endpoints are client URLs. The first that supports a request serves it. One without a scheme uses https if TLS
	// is set, and http otherwise. Without endpoints, the admin socket of DataDir is used.
	Endpoints             []string
	DataDir               string
	TLS                   *tls.Config
	User, Password, Token string   // of root, if authentication is enabled
	Flags                 []string // the TLS flags that printed commands need, such as --cacert FILE

	TLSRequest  connflags.TLSRequest // keeps the credentials from URLs without TLS
	TLSOptional bool                 // TLS is for https URLs only, and does not rule out plain HTTP
	Guessed     bool                 // nothing named a member, so Endpoints is the default
	Dialer      net.Dialer
}

// NeedsTLS reports whether the user has asked for TLS, so that plain HTTP must not be chosen for them.
func (t Target) NeedsTLS() bool { return t.TLS != nil && !t.TLSOptional }

// Client holds the routes to a cluster. It is not safe for concurrent use, but its routes are.
type Client struct {
	Target Target
	Entry  []*Route // the members that Target names
	Used   *Route   // the one of them that responded last
	all    []*Route
}

// New checks t. It does not connect.
func New(t Target) (*Client, error) {
	c := &Client{Target: t}
	for _, endpoint := range t.Endpoints {
		r, err := c.URLRoute(endpoint)
		if err != nil {
			return nil, err
		}
		r.guessed = t.Guessed
		c.Entry = append(c.Entry, r)
	}
	if len(c.Entry) == 0 {
		r := c.SocketRoute(filepath.Join(t.DataDir, datadir.AdminLink),
			func(ctx context.Context) (net.Conn, error) { return adminsocket.Dial(ctx, t.DataDir) })
		r.dataDir = &t.DataDir
		c.Entry = []*Route{r}
	}
	c.Used = c.Entry[0]
	return c, nil
}

// Close closes the idle connections of all routes.
func (c *Client) Close() {
	for _, r := range c.all {
		r.transport.CloseIdleConnections()
	}
}

// Get fetches path, which may have a query, from the first entry that serves it. served reports whether a response is
// the expected one, because an older member serves its settings at every path of its socket.
func Get[T any](ctx context.Context, c *Client, path string, served func(*T) bool) (*T, error) {
	var failures []error
	for _, r := range c.Entry {
		out, err := Send[T](ctx, r, http.MethodGet, path, nil)
		if err == nil && !served(out) {
			err = r.unsupported(ctx, path)
		}
		if err == nil {
			c.Used = r
			return out, nil
		}
		failures = append(failures, err)
	}
	return nil, errors.Join(failures...)
}

// Cluster fetches all members' figures and meters.
func (c *Client) Cluster(ctx context.Context) (*admin.Cluster, error) {
	return Get(ctx, c, admin.ClusterPath, func(got *admin.Cluster) bool { return got.Cluster != nil })
}

// Args returns the flags with which a printed command reaches the member that responded last. They contain no secret.
func (c *Client) Args() []string {
	args := []string{"--endpoint", c.Used.address}
	if c.Used.Socket {
		args = []string{"--data-dir", c.Target.DataDir}
		if dir, err := filepath.Abs(c.Target.DataDir); err == nil {
			args[1] = dir
		}
	} else if c.Used.Secure() {
		args[1] = c.Used.base
	}
	switch {
	case c.Target.User != "":
		args = append(args, "--user", c.Target.User)
	case c.Target.Token != "":
		args = append(args, "--user", "root")
	}
	return slices.Concat(args, c.Target.Flags)
}

func (c *Client) add(r *Route) *Route {
	c.all = append(c.all, r)
	return r
}

// SocketRoute returns a route over an admin socket. address names it in messages.
func (c *Client) SocketRoute(address string, dial func(context.Context) (net.Conn, error)) *Route {
	return c.add(&Route{address: address, base: "http://localhost", Socket: true, transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
	}})
}

// URLRoute returns a route over a client URL, with the target's credentials if they may go there.
func (c *Client) URLRoute(endpoint string) (*Route, error) {
	u, err := connflags.ParseEndpoint(endpoint, c.Target.NeedsTLS())
	if err != nil {
		return nil, err
	}
	secure := c.Target.TLS.Clone()
	if secure != nil {
		secure.NextProtos = nil // the transport speaks HTTP/1.1, whatever else the configuration is used for
	}
	auth, withheld := c.Target, error(nil)
	if auth.User != "" || auth.Token != "" {
		withheld = c.Target.TLSRequest.CheckCredentials(u)
		if withheld != nil {
			auth = Target{}
		}
	}
	return c.add(&Route{
		address: endpoint, base: u.String(), Auth: auth, Withheld: withheld,
		transport: &http.Transport{TLSClientConfig: secure, DialContext: c.Target.Dialer.DialContext},
		probe:     connflags.Probe{URL: u, TLS: c.Target.TLS, Dial: c.Target.Dialer.DialContext},
	}), nil
}
