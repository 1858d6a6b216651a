package tune

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"

	"sluice/runtime/settings"
	"sluice/server/admin"
)

// responseBytesMax bounds a response.
const responseBytesMax = 16 << 20

// ErrUnsupported is wrapped by the errors for a member that is etcd, or a Sluice too old for the request.
var ErrUnsupported = errors.New("not supported by this member, which may be etcd or an older Sluice")

// Target says how to reach a cluster.
type Target struct {
	// Endpoints are client URLs. The first that supports a request serves it. One without a scheme uses https if TLS
	// is set, and http otherwise. Without endpoints, the admin socket of DataDir is used.
	Endpoints []string
	DataDir   string

	TLS                   *tls.Config
	User, Password, Token string   // of root, if authentication is enabled
	Flags                 []string // the TLS flags of sluice tune that printed commands need, such as --cacert FILE
}

// Client reads and changes the settings of a cluster's members and fetches advice. It is not safe for concurrent use.
type Client struct {
	target Target
	entry  []*route // the members that Target names
	all    []*route
	used   *route // the one of them that responded last
}

// NewClient checks t. It does not connect.
func NewClient(t Target) (*Client, error) {
	c := &Client{target: t}
	for _, endpoint := range t.Endpoints {
		r, err := c.urlRoute(endpoint)
		if err != nil {
			return nil, err
		}
		c.entry = append(c.entry, r)
	}
	if len(c.entry) == 0 {
		r := c.socketRoute(filepath.Join(t.DataDir, admin.SocketName),
			func(ctx context.Context) (net.Conn, error) { return admin.Dial(ctx, t.DataDir) })
		r.dataDir = &t.DataDir
		c.entry = []*route{r}
	}
	c.used = c.entry[0]
	return c, nil
}

// Close closes the idle connections, those of Members too.
func (c *Client) Close() {
	for _, r := range c.all {
		r.transport.CloseIdleConnections()
	}
}

// route is one way to one member.
type route struct {
	address   string // for messages
	base      string // scheme and host
	transport *http.Transport
	socket    bool
	dataDir   *string // the directory that the member must run on, if any
	instance  string  // the process that must respond, if any
	auth      Target  // credentials
}

func (c *Client) add(r *route) *route {
	c.all = append(c.all, r)
	return r
}

func (c *Client) socketRoute(address string, dial func(context.Context) (net.Conn, error)) *route {
	return c.add(&route{address: address, base: "http://localhost", socket: true, transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
	}})
}

func (c *Client) urlRoute(endpoint string) (*route, error) {
	full := endpoint
	switch {
	case strings.Contains(endpoint, "://"):
	case c.target.TLS != nil:
		full = "https://" + endpoint
	default:
		full = "http://" + endpoint
	}
	u, err := url.Parse(full)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("endpoint %q is not a URL such as https://host:2379", endpoint)
	}
	secure := c.target.TLS.Clone()
	if secure != nil {
		secure.NextProtos = nil // the transport speaks HTTP/1.1, whatever else the configuration is used for
	}
	return c.add(&route{
		address: endpoint, base: u.Scheme + "://" + u.Host, auth: c.target,
		transport: &http.Transport{TLSClientConfig: secure},
	}), nil
}

// settings lists all settings if changes is nil. Otherwise it makes the changes and returns the changed settings.
func (r *route) settings(ctx context.Context, changes map[string]string) ([]settings.Value, error) {
	method, body := http.MethodGet, []byte(nil)
	if changes != nil {
		var err error
		if body, err = json.Marshal(changes); err != nil {
			return nil, err
		}
		method = http.MethodPut
	}
	response, err := r.send(ctx, method, admin.Path, body)
	if err != nil {
		return nil, err
	}
	return response.Settings, nil
}

// response is the body at either path.
type response struct {
	admin.Answer
	admin.Cluster
}

// send makes one request. It follows no redirect, so credentials go nowhere else.
func (r *route) send(ctx context.Context, method, path string, body []byte) (*response, error) {
	req, err := http.NewRequestWithContext(ctx, method, r.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if r.dataDir != nil {
		if err := admin.SetDataDir(req, *r.dataDir); err != nil {
			return nil, r.unreachable(err)
		}
	}
	if r.instance != "" {
		req.Header.Set(admin.InstanceHeader, r.instance)
	}
	if r.auth.Token != "" {
		req.Header.Set("Authorization", "Bearer "+r.auth.Token)
	} else if r.auth.User != "" {
		req.SetBasicAuth(r.auth.User, r.auth.Password)
	}
	resp, err := r.transport.RoundTrip(req)
	if err != nil {
		return nil, r.unreachable(err)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, responseBytesMax))
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		return nil, fmt.Errorf("read the response of %s: %w", r.address, err)
	}
	var out response
	switch err := json.Unmarshal(text, &out); {
	case resp.StatusCode == http.StatusNotFound:
		return nil, fmt.Errorf("%s: %s is %w", r.address, path, ErrUnsupported)
	case err == nil && out.Error != "":
		return nil, errors.New(out.Error)
	case err != nil || resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%s: unexpected response to %s (%s)", r.address, path, resp.Status)
	case r.instance != "" && r.instance != unknownInstance && resp.Header.Get(admin.InstanceHeader) != r.instance:
		return nil, fmt.Errorf("%s: the response came from another server than this member", r.address)
	}
	return &out, nil
}

// unreachable explains a failure to connect.
func (r *route) unreachable(err error) error {
	if r.dataDir == nil {
		return fmt.Errorf("cannot reach %s: %w", r.address, err)
	}
	return fmt.Errorf("no member is running on %s (select one with --data-dir or --endpoint): %w", r.address, err)
}
