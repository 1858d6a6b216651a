package tune

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"sluice/runtime/settings"
	"sluice/server/admin"
	"sluice/server/admin/adminclient"
	"sluice/server/admin/adminsocket"
	"sluice/server/features"
	"sluice/server/report"
)

// Mark is a reading of all members' meters.
type Mark struct{ report report.Report }

// Mark reads the meters, for a later AdviseSince.
func (c *Client) Mark(ctx context.Context) (Mark, error) {
	cluster, err := c.conn.Cluster(ctx)
	if err != nil {
		return Mark{}, err
	}
	return Mark{cluster.Report}, nil
}

// Advise judges the load of the last minute, or since the last change of a setting.
func (c *Client) Advise(ctx context.Context) (report.Advice, error) {
	return c.AdviseSince(ctx, Mark{})
}

// AdviseSince judges the load since mark.
func (c *Client) AdviseSince(ctx context.Context, mark Mark) (report.Advice, error) {
	cluster, err := c.conn.Cluster(ctx)
	if err != nil {
		return report.Advice{}, err
	}
	// Over a socket, this command has not needed the credentials that other members' client URLs require.
	root := cluster.Auth && (!c.conn.Used.Socket || c.conn.Target.User != "" || c.conn.Target.Token != "")
	return cluster.WithCommands(judge(cluster.Report, mark.report), c.flags(), func(member *report.Tuning) bool {
		return root || adminsocket.IsOwn(member.Socket)
	}), nil
}

// Command returns the shell command that makes changes, each "name=value", on all members. It contains no secret:
// sluice tune prompts for the password.
func (c *Client) Command(changes ...string) string { return report.TuneCommand(c.flags(), changes...) }

func (c *Client) flags() []string { return append([]string{"--cluster"}, c.conn.Args()...) }

// Member is one member of a cluster. Different members may be used concurrently.
type Member struct {
	ID, Name string

	route *adminclient.Route
	err   error // why there is no route
	auth  bool  // authentication is enabled
}

// Members lists all members. Each is reached over its admin socket if that is on this machine and belongs to this
// user, and otherwise over its client URL, where changes need root's credentials or, without authentication, a client
// certificate.
func (c *Client) Members(ctx context.Context) ([]*Member, error) {
	cluster, err := c.conn.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	var members []*Member
	for i := range cluster.Cluster.Members {
		known := &cluster.Cluster.Members[i]
		m := &Member{ID: known.ID, Name: cmp.Or(known.Name, known.ID), auth: cluster.Auth}
		m.route, m.err = c.routeTo(known, cluster)
		members = append(members, m)
	}
	slices.SortStableFunc(members, func(a, b *Member) int { return strings.Compare(a.Name, b.Name) })
	return members, nil
}

func (c *Client) routeTo(m *report.Member, cluster *admin.Cluster) (*adminclient.Route, error) {
	self := m.ID == cluster.Cluster.Self
	if self && c.conn.Used.Socket {
		return c.conn.Used, nil
	}
	tuning := &report.Tuning{Instance: adminclient.UnknownInstance}
	switch {
	case cluster.Tuning[m.ID] != nil:
		tuning = cluster.Tuning[m.ID]
	case m.Reach == report.Foreign:
		return nil, fmt.Errorf("it is not connected, or tuning is %w", adminclient.ErrUnsupported)
	case m.Reach != report.Live:
		return nil, fmt.Errorf("it is down or cut off from the cluster (%s)", m.Why)
	}
	if path := tuning.Socket; adminsocket.IsOwn(path) {
		r := c.conn.SocketRoute(path, func(ctx context.Context) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", path)
		})
		r.Instance = tuning.Instance
		return r, nil
	}
	if self {
		return c.conn.Used, nil
	}
	r, err := c.bestURL(cluster.ClientURLs[m.ID])
	if err != nil {
		return nil, err
	}
	if cluster.Auth && r.Withheld != nil {
		return nil, deniedError{r.Withheld}
	}
	r.Instance = tuning.Instance
	if !cluster.Auth {
		r.Auth = adminclient.Target{} // the user did not name this URL, and it needs no credentials
	}
	return r, nil
}

// bestURL prefers https.
func (c *Client) bestURL(urls []string) (*adminclient.Route, error) {
	find := func(scheme string) int {
		return slices.IndexFunc(urls, func(u string) bool { return strings.HasPrefix(u, scheme+"://") })
	}
	if i := find("https"); i >= 0 {
		return c.conn.URLRoute(urls[i])
	}
	i := find("http")
	if i < 0 {
		return nil, errors.New("it advertises no HTTP or HTTPS client URL")
	}
	return c.conn.URLRoute(urls[i])
}

// List returns the member's tunable settings.
func (m *Member) List(ctx context.Context) ([]settings.Value, error) {
	if m.err != nil {
		return nil, m.err
	}
	response, err := adminclient.Send[admin.Answer](ctx, m.route, http.MethodGet, admin.Path, nil)
	if err != nil {
		return nil, err
	}
	return response.Settings, nil
}

// forget removes the saved values of the named settings, and returns all settings.
func (m *Member) forget(ctx context.Context, names []string, confirmed bool) ([]settings.Value, error) {
	query := url.Values{admin.NameParameter: names}
	if confirmed {
		query.Set(admin.ConfirmParameter, "true")
	}
	path := admin.Path + "?" + query.Encode()
	response, err := adminclient.Send[admin.Answer](ctx, m.route, http.MethodDelete, path, nil)
	if err != nil {
		return nil, err
	}
	return response.Settings, nil
}

func (m *Member) quotas(ctx context.Context) ([]quota, error) {
	type report struct {
		Quotas []quota `json:"quotas"`
	}
	response, err := adminclient.Send[report](ctx, m.route, http.MethodGet, admin.UsagePath+"?depth=1&limit=1", nil)
	if err != nil {
		return nil, err
	}
	return response.Quotas, nil
}

// judge gives the advice for the interval between two reports, if the program has a feature that can.
func judge(now, since report.Report) report.Advice {
	for _, f := range features.All() {
		if f.Advise != nil {
			return f.Advise(now, since)
		}
	}
	return report.Advice{Summary: "This program was built without the diagnosis."}
}
