// Package selfcheck has the checks with which a member finds faults in its own configuration and optional features.
// They become conditions, and the alerts read the same results as metrics.
package selfcheck

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"sluice/runtime/address"
	"sluice/server/config"
)

// PeerURLs are the URLs that should lead to a member's peer listeners.
type PeerURLs struct {
	Stored     []string    // in the cluster's list of members; the peers dial these
	Listen     config.URLs // as bound
	Advertised config.URLs // nil unless --initial-advertise-peer-urls is set
}

// Mismatch describes stored URLs of which none leads to a listener, or returns "".
//
// Such a member can look healthy, because it still dials its peers. The cluster fails only when the last member that
// can be dialled is restarted in the same way.
func (p PeerURLs) Mismatch() string {
	if len(p.Stored) == 0 || slices.ContainsFunc(p.Stored, p.served) {
		return ""
	}
	return fmt.Sprintf("the cluster has stored %s, but --listen-peer-urls is %s", strings.Join(p.Stored, ","), p.Listen)
}

// Stale describes stored URLs of which the member advertises none, or returns "". That alone is no fault, because the
// flag counts only at the first start.
func (p PeerURLs) Stale() string {
	advertised := address.URLs(p.Advertised.Strings())
	if len(p.Stored) == 0 || len(advertised) == 0 ||
		slices.ContainsFunc(address.URLs(p.Stored), func(u string) bool { return slices.Contains(advertised, u) }) {
		return ""
	}
	return fmt.Sprintf("the cluster has stored %s, but --initial-advertise-peer-urls is %s",
		strings.Join(p.Stored, ","), p.Advertised)
}

// served ignores hosts, which only DNS and the routing table could compare. A proxy may change the port and end TLS, so
// those are taken on trust if the operator advertises this very URL.
func (p PeerURLs) served(stored string) bool {
	u, err := url.Parse(stored)
	if err != nil {
		return false
	}
	advertised := slices.ContainsFunc(p.Advertised, func(a url.URL) bool {
		return a.Scheme == u.Scheme && a.Port() == u.Port()
	})
	return slices.ContainsFunc(p.Listen, func(l url.URL) bool {
		if config.Secure(l) != config.Secure(*u) {
			return advertised && config.Secure(*u)
		}
		return advertised || p.Advertised == nil || l.Port() == u.Port()
	})
}
