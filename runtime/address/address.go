// Package address gives each network address one spelling, so that addresses can be compared. It resolves no names.
//
// Use the results only for comparison. Member and cluster IDs are hashes of URLs as written, and applying a membership
// change must compare URLs as written, because etcd members of the same cluster do.
package address

import (
	"net"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"sluice/stages/replicate/peer/dial"
)

// Host returns the canonical form of an IP address or a DNS name, without brackets.
func Host(host string) string {
	host = strings.Trim(host, "[]")
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap().String()
	}
	return strings.ToLower(host)
}

// HostPort returns the canonical form of host:port, or of a host without a port.
func HostPort(hostPort string) string {
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return Host(hostPort)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err == nil {
		port = strconv.FormatUint(n, 10)
	}
	return net.JoinHostPort(Host(host), port)
}

// URL returns the canonical form of a URL's scheme, host, port and path. Other text is returned unchanged.
func URL(text string) string {
	u, err := url.Parse(UnbracketIPv4(strings.TrimSpace(text)))
	switch {
	case err != nil || u.Scheme == "" || u.Opaque != "":
		return text
	case u.Scheme == "unix" || u.Scheme == "unixs": // a file name, in which case matters
		return u.Scheme + "://" + path.Clean(u.Host+u.Path)
	}
	return u.Scheme + "://" + HostPort(u.Host) + u.Path
}

// UnbracketIPv4 rewrites each http://[10.0.0.1]:2379 in a text as http://10.0.0.1:2379. Templates that serve both IPv4
// and IPv6 write such URLs, and net/url no longer accepts them. Unlike the other results, this one is meant for use.
func UnbracketIPv4(text string) string { return dial.UnbracketIPv4(text) }

// URLs returns the canonical forms of a list of URLs, sorted.
func URLs(texts []string) []string {
	out := make([]string, len(texts))
	for i, text := range texts {
		out[i] = URL(text)
	}
	slices.Sort(out)
	return out
}

// SameURL reports whether two URLs are spellings of one address.
func SameURL(a, b string) bool { return a == b || URL(a) == URL(b) }

// IsLoopback reports whether host is "localhost" or a loopback IP address.
func IsLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
