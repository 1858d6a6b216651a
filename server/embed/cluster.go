package embed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"sluice/server/config"
	"sluice/server/daemon/joining"
)

// Cluster is a group of members in the order of their configurations. To restart one, close it and replace the element.
type Cluster []*Member

// StartCluster starts one member per configuration as a single cluster. It binds all ports first and derives
// --initial-cluster from them, so peer URLs may have port 0. Like Start, it does not wait for a quorum. On failure, no
// member is left running.
func StartCluster(ctx context.Context, configs ...Config) (Cluster, error) {
	c, err := listenCluster(ctx, configs)
	if err != nil {
		c.release()
		return nil, err
	}
	if slices.ContainsFunc(c, func(m *Member) bool { return joining.Enabled(m.parsed) }) {
		return c.startTogether(ctx)
	}
	for i, m := range c {
		if err := m.start(ctx); err != nil {
			c[i+1:].release()
			return nil, errors.Join(memberError(m.cfg.Name, err), c[:i].Close())
		}
	}
	return c, nil
}

// startTogether starts members that may wait for each other.
func (c Cluster) startTogether(ctx context.Context) (Cluster, error) {
	starting, ctx := errgroup.WithContext(ctx)
	for i, m := range c {
		starting.Go(func() error {
			if err := m.start(ctx); err != nil {
				c[i] = nil
				return memberError(m.cfg.Name, err)
			}
			return nil
		})
	}
	if err := starting.Wait(); err != nil {
		return nil, errors.Join(err, slices.DeleteFunc(c, func(m *Member) bool { return m == nil }).Close())
	}
	return c, nil
}

// listenCluster binds every member and sets the initial cluster. On failure it also returns the members bound so far.
func listenCluster(ctx context.Context, configs []Config) (Cluster, error) {
	if len(configs) == 0 {
		return nil, errors.New("a cluster needs at least one member")
	}
	var c Cluster
	peers := make(map[string]config.URLs)
	for i, cfg := range configs {
		if cfg.File != "" {
			return c, errors.New("use Start for Config.File")
		}
		cfg.Name = cmp.Or(cfg.Name, fmt.Sprintf("member-%d", i+1))
		if _, taken := peers[cfg.Name]; taken {
			return c, fmt.Errorf("duplicate member name %q", cfg.Name)
		}
		m, err := listen(ctx, cfg)
		if err != nil {
			return c, memberError(cfg.Name, err)
		}
		c = append(c, m)
		if hasInitialCluster(m.parsed) {
			return c, memberError(cfg.Name, errors.New("use Start for --initial-cluster and discovery flags"))
		}
		if m.parsed.InitialClusterToken != c[0].parsed.InitialClusterToken {
			return c, memberError(cfg.Name, errors.New("--initial-cluster-token differs from the first member's"))
		}
		peers[cfg.Name] = m.parsed.AdvertisePeerURLs
	}
	for _, m := range c {
		m.parsed.InitialCluster = initialCluster(peers)
		if joining.Enabled(m.parsed) { // after the loss of its data, Start must still ask the others
			m.cfg.initialCluster = m.parsed.InitialCluster
		}
	}
	return c, nil
}

// release frees members that are bound but not started.
func (c Cluster) release() {
	for _, m := range c {
		m.daemon.Release()
	}
}

// WaitReady waits until every member serves clients.
func (c Cluster) WaitReady(ctx context.Context) error {
	for _, m := range c {
		if err := m.WaitReady(ctx); err != nil {
			return memberError(m.cfg.Name, err)
		}
	}
	return nil
}

// ClientURLs returns the client URLs of all members.
func (c Cluster) ClientURLs() []string {
	var urls []string
	for _, m := range c {
		urls = append(urls, m.ClientURLs()...)
	}
	return urls
}

// Close closes every member and returns their joined errors.
func (c Cluster) Close() error {
	var errs []error
	for _, m := range c {
		if err := m.Close(); err != nil {
			errs = append(errs, memberError(m.cfg.Name, err))
		}
	}
	return errors.Join(errs...)
}

func memberError(name string, err error) error { return fmt.Errorf("member %q: %w", name, err) }
