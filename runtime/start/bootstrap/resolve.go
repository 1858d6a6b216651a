package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"

	"go.uber.org/zap"

	"sluice/internal/sleep"
	"sluice/runtime/address"
)

const (
	// resolveTimeout bounds the resolution of the host names in the initial cluster.
	resolveTimeout       = 30 * time.Second
	resolveRetryInterval = time.Second
)

// sameURLs reports whether two sorted lists name the same addresses, as written or after resolving their hosts.
// Only the URLs that differ as written are resolved, with retries until ctx ends. mismatch describes the first
// difference.
//
// Rule: contract/disk-and-peer.md section 7.2.
func (c *Config) sameURLs(ctx context.Context, a, b []string) (same bool, mismatch error) {
	if slices.Equal(address.URLs(a), address.URLs(b)) {
		return true, nil
	}
	if len(a) != len(b) {
		return false, fmt.Errorf("len(%q) != len(%q)", a, b)
	}
	x, err := c.resolveAll(ctx, unmatched(a, b))
	if err != nil {
		return false, err
	}
	y, err := c.resolveAll(ctx, unmatched(b, a))
	if err != nil {
		return false, err
	}
	for i := range x {
		if x[i] != y[i] {
			return false, fmt.Errorf("resolved urls: %q != %q", x[i], y[i])
		}
	}
	return true, nil
}

// unmatched returns what is left of a after each URL of b has removed one that is equal as written.
func unmatched(a, b []string) []string {
	left := slices.Clone(a)
	for _, text := range b {
		if i := slices.IndexFunc(left, func(other string) bool { return address.SameURL(text, other) }); i >= 0 {
			left = slices.Delete(left, i, i+1)
		}
	}
	return left
}

// resolveAll returns the URLs with their hosts replaced by addresses, sorted.
func (c *Config) resolveAll(ctx context.Context, urls []string) ([]string, error) {
	out := make([]string, 0, len(urls))
	for _, text := range urls {
		u, err := url.Parse(address.UnbracketIPv4(text))
		if err != nil {
			return nil, err
		}
		if err := c.resolve(ctx, u); err != nil {
			return nil, err
		}
		out = append(out, u.String())
	}
	return address.URLs(out), nil
}

// resolve replaces u's host with its address. It skips Unix sockets, and localhost, which differs on every machine.
func (c *Config) resolve(ctx context.Context, u *url.URL) error {
	host := address.Host(u.Hostname())
	if u.Scheme == "unix" || u.Scheme == "unixs" || host == "localhost" || net.ParseIP(host) != nil {
		return nil
	}
	for {
		resolved, err := c.Resolver.Resolve(ctx, u.Host)
		if err == nil {
			u.Host = resolved
			return nil
		}
		c.Logger.Warn("failed to resolve URL Host", zap.String("url", u.String()), zap.String("host", u.Host),
			zap.Duration("retry-interval", resolveRetryInterval), zap.Error(err))
		if !sleep.For(ctx, resolveRetryInterval) {
			return fmt.Errorf("resolve %s: %w", u.Host, errors.Join(ctx.Err(), err))
		}
	}
}
