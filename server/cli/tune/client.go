package tune

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"sluice/internal/connflags"
	"sluice/server/admin/adminclient"
	"sluice/server/cli/cmdline"
	"sluice/server/report"
)

// Target says how to reach a cluster.
type Target = adminclient.Target

// Client reads and changes the settings of a cluster's members and fetches advice. It is not safe for concurrent use.
type Client struct{ conn *adminclient.Client }

// NewClient checks t, and does not connect. If t has TLS or an https endpoint, credentials are sent only over TLS.
func NewClient(t Target) (*Client, error) {
	t.TLSRequest = connflags.TLSRequestIn(t.Endpoints)
	if t.TLS != nil {
		t.TLSRequest = "the TLS configuration"
	}
	return newClient(t)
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
			return nil, cmdline.UsageError{Err: errors.New("ETCDCTL_ENDPOINTS names several members: " +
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

// named returns the member that the target names. Without authentication or a client certificate, only its admin
// socket accepts changes, so a command that writes uses that if it is on this machine.
func (c *Client) named(ctx context.Context, writes bool) *Member {
	m := &Member{route: c.conn.Entry[0], auth: true}
	if !writes || m.route.Socket {
		return m
	}
	if cluster, err := c.conn.Cluster(ctx); err == nil && !cluster.Auth {
		if route, err := c.routeTo(&report.Member{ID: cluster.Cluster.Self, Reach: report.Live}, cluster); err == nil {
			m.route = route
		}
	}
	return m
}

// Close closes the idle connections, those of Members too.
func (c *Client) Close() { c.conn.Close() }
