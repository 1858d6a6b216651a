package tune

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"strings"

	"sluice/internal/connflags"
	"sluice/server/diagnosis/statuspage"
	"sluice/server/internal/adminclient"
)

// Target says how to reach a cluster.
type Target struct {
	// Endpoints are client URLs. The first that supports a request serves it. One without a scheme uses https if TLS
	// is set, and http otherwise. Without endpoints, the admin socket of DataDir is used. If TLS is set or
	// an endpoint uses https, credentials are sent only over TLS.
	Endpoints []string
	DataDir   string

	TLS                   *tls.Config
	User, Password, Token string   // of root, if authentication is enabled
	Flags                 []string // the TLS flags of sluice tune that printed commands need, such as --cacert FILE
}

// Client reads and changes the settings of a cluster's members and fetches advice. It is not safe for concurrent use.
type Client struct{ conn *adminclient.Client }

// NewClient checks t. It does not connect.
func NewClient(t Target) (*Client, error) {
	request := connflags.TLSRequestIn(t.Endpoints)
	if t.TLS != nil {
		request = "the TLS configuration"
	}
	return newClient(adminclient.Target{
		Endpoints: t.Endpoints, DataDir: t.DataDir, TLS: t.TLS, User: t.User, Password: t.Password, Token: t.Token,
		Flags: t.Flags, TLSRequest: request,
	})
}

func newClient(t adminclient.Target) (*Client, error) {
	conn, err := adminclient.New(t)
	if err != nil {
		return nil, err
	}
	return &Client{conn}, nil
}

// connect returns the client that the flags describe. If ETCDCTL_ENDPOINTS names several members, it shows them all,
// but changes them only with --cluster. A change names the endpoints if the command line does not.
func (o *options) connect(stderr io.Writer) (*Client, error) {
	o.Changes = o.writes()
	target, err := o.Target(stderr)
	if err != nil {
		return nil, err
	}
	if len(target.Endpoints) > 1 && !o.advise && !o.AllMembers {
		if o.writes() {
			return nil, adminclient.UsageError{Err: errors.New("ETCDCTL_ENDPOINTS names several members: " +
				"add --cluster to change all, or choose one with --endpoints")}
		}
		o.AllMembers = true
	}
	if o.writes() && o.Endpoint == "" && len(target.Endpoints) > 0 {
		origin := "from ETCDCTL_ENDPOINTS"
		if target.Guessed {
			origin = "the default endpoint"
		}
		_, _ = fmt.Fprintf(stderr, "Using %s (%s).\n", strings.Join(target.Endpoints, ","), origin)
	}
	return newClient(target)
}

// named returns the member that the target names. Without authentication only its admin socket accepts changes, so a
// command that writes uses that if it is on this machine. Otherwise the member itself decides what it accepts.
func (c *Client) named(ctx context.Context, writes bool) *Member {
	m := &Member{route: c.conn.Entry[0], auth: true}
	if !writes || m.route.Socket {
		return m
	}
	if cluster, err := c.conn.Cluster(ctx); err == nil && !cluster.Auth {
		if route, err := c.routeTo(&statuspage.Member{ID: cluster.Cluster.Self, Reach: statuspage.Live}, cluster); err == nil {
			m.route = route
		}
	}
	return m
}

// Close closes the idle connections, those of Members too.
func (c *Client) Close() { c.conn.Close() }
