package tune

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"sluice/runtime/settings"
	"sluice/server/admin"
	"sluice/server/internal/advice"
	"sluice/server/web/pipeline"
)

// Advice names a cluster's bottleneck, with the evidence and the command to run. Its Text method formats it.
type Advice = advice.Advice

// Mark is a reading of all members' meters.
type Mark struct{ report pipeline.Report }

// cluster fetches all members' meters from the first entry that serves them.
func (c *Client) cluster(ctx context.Context) (*admin.Cluster, error) {
	var failures []error
	for _, r := range c.entry {
		response, err := r.send(ctx, "GET", admin.ClusterPath, nil)
		if err == nil && response.Report.Cluster == nil { // an older member serves its settings at every path
			err = fmt.Errorf("%s: %s is %w", r.address, admin.ClusterPath, ErrUnsupported)
		}
		if err == nil {
			c.used = r
			return &response.Cluster, nil
		}
		failures = append(failures, err)
	}
	return nil, errors.Join(failures...)
}

// Mark reads the meters, for a later AdviseSince.
func (c *Client) Mark(ctx context.Context) (Mark, error) {
	cluster, err := c.cluster(ctx)
	if err != nil {
		return Mark{}, err
	}
	return Mark{cluster.Report}, nil
}

// Advise judges the load of the last minute, or since the last change of a setting.
func (c *Client) Advise(ctx context.Context) (Advice, error) { return c.AdviseSince(ctx, Mark{}) }

// AdviseSince judges the load since mark.
func (c *Client) AdviseSince(ctx context.Context, mark Mark) (Advice, error) {
	cluster, err := c.cluster(ctx)
	if err != nil {
		return Advice{}, err
	}
	return cluster.Advise(mark.report).WithCommand(c.flags()), nil
}

// Command returns the shell command that makes changes, each "name=value", on all members. It contains no secret:
// sluice tune prompts for the password.
func (c *Client) Command(changes ...string) string { return advice.Command(c.flags(), changes...) }

func (c *Client) flags() []string {
	flags := []string{"--cluster", "--endpoint", c.used.address}
	if c.used.socket {
		flags = []string{"--cluster", "--data-dir", c.target.DataDir}
		if dir, err := filepath.Abs(c.target.DataDir); err == nil {
			flags[2] = dir
		}
	} else if strings.HasPrefix(c.used.base, "https:") {
		flags[2] = c.used.base
	}
	switch {
	case c.target.User != "":
		flags = append(flags, "--user", c.target.User)
	case c.target.Token != "":
		flags = append(flags, "--user", "root")
	}
	return slices.Concat(flags, c.target.Flags)
}

// Member is one member of a cluster. Different members may be used concurrently.
type Member struct {
	ID, Name string

	route *route
	err   error // why there is no route
	auth  bool  // authentication is enabled
}

// Members lists all members. Each is reached over its admin socket if that is on this machine and belongs to this
// user, and otherwise over its client URL, where changes need root's credentials.
func (c *Client) Members(ctx context.Context) ([]*Member, error) {
	cluster, err := c.cluster(ctx)
	if err != nil {
		return nil, err
	}
	var members []*Member
	for i := range cluster.Cluster.Members {
		known := &cluster.Cluster.Members[i]
		m := &Member{ID: known.ID, Name: known.Name, auth: cluster.Auth}
		if m.Name == "" {
			m.Name = m.ID
		}
		m.route, m.err = c.routeTo(known, cluster)
		members = append(members, m)
	}
	slices.SortStableFunc(members, func(a, b *Member) int { return strings.Compare(a.Name, b.Name) })
	return members, nil
}

// unknownInstance is sent to a member whose process is unknown, so that it is not confused with one that advertises the
// same URL, such as the default. Members that check the header refuse this value, and older members ignore it.
const unknownInstance = "unknown"

func (c *Client) routeTo(m *pipeline.Member, cluster *admin.Cluster) (*route, error) {
	self := m.ID == cluster.Cluster.Self
	if self && c.used.socket {
		return c.used, nil
	}
	instance := unknownInstance
	switch {
	case cluster.Tuning[m.ID] != nil:
		instance = cluster.Tuning[m.ID].Instance
	case m.Reach == pipeline.Foreign:
		return nil, fmt.Errorf("it is not connected, or tuning is %w", ErrUnsupported)
	case m.Reach != pipeline.Live:
		return nil, fmt.Errorf("it is down or cut off from the cluster (%s)", m.Why)
	}
	if path, found := admin.FindSocket(instance); found {
		r := c.socketRoute(path, func(ctx context.Context) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", path)
		})
		r.instance = instance
		return r, nil
	}
	if self {
		return c.used, nil
	}
	r, err := c.bestURL(cluster.ClientURLs[m.ID])
	if err != nil {
		return nil, err
	}
	r.instance = instance
	if !cluster.Auth {
		r.auth = Target{} // the user did not name this URL, and it needs no credentials
	}
	return r, nil
}

// bestURL prefers https. If the caller chose https and has credentials, it accepts nothing else.
func (c *Client) bestURL(urls []string) (*route, error) {
	find := func(scheme string) int {
		return slices.IndexFunc(urls, func(u string) bool { return strings.HasPrefix(u, scheme+"://") })
	}
	if i := find("https"); i >= 0 {
		return c.urlRoute(urls[i])
	}
	i := find("http")
	if i < 0 {
		return nil, errors.New("it advertises no HTTP or HTTPS client URL")
	}
	secure := c.target.TLS != nil && c.used.socket || strings.HasPrefix(c.used.base, "https:")
	if secure && (c.target.User != "" || c.target.Token != "") {
		return nil, fmt.Errorf("refusing to send credentials over plain HTTP to %s", urls[i])
	}
	return c.urlRoute(urls[i])
}

// List returns the member's tunable settings.
func (m *Member) List(ctx context.Context) ([]settings.Value, error) {
	if m.err != nil {
		return nil, m.err
	}
	return m.route.settings(ctx, nil)
}

// Change makes all changes on this member or none, and returns the changed settings.
func (m *Member) Change(ctx context.Context, changes map[string]string) ([]settings.Value, error) {
	switch {
	case m.err != nil:
		return nil, m.err
	case !m.route.socket && !m.auth:
		return nil, errors.New("its admin socket was not found here, and authentication is disabled: " +
			"run sluice tune --data-dir DIR on its machine, as the user that it runs as")
	case len(changes) == 0:
		return nil, nil
	}
	return m.route.settings(ctx, changes)
}
