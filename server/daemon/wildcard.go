package daemon

import (
	"net"
	"net/url"
	"slices"

	"sluice/server/config"
)

// withoutCovered returns the listen URLs that need a socket. A wildcard address serves all addresses of both IP
// families, and no other socket can have its port.
func withoutCovered(urls config.URLs) config.URLs {
	return slices.DeleteFunc(slices.Clone(urls), func(u url.URL) bool { return covered(u, urls) })
}

// covered reports whether another of urls is the first wildcard address on the port of u. A port with several schemes
// is never merged, because that could offer plaintext on more addresses than intended.
func covered(u url.URL, urls config.URLs) bool {
	if _, unix := config.Unix(u); unix || u.Port() == "0" {
		return false
	}
	wildcard := ""
	for _, other := range urls {
		switch {
		case other.Port() != u.Port():
		case other.Scheme != u.Scheme:
			return false
		case wildcard == "" && net.ParseIP(other.Hostname()).IsUnspecified():
			wildcard = other.Host
		}
	}
	return wildcard != "" && wildcard != u.Host
}
