package reconfig

import (
	"go.etcd.io/etcd/client/pkg/v3/types"

	"sluice/runtime/address"
)

// ParsePeerURLs parses the URLs of an added or updated member. It drops brackets around an IPv4 address: older builds of
// etcd accept them, but newer ones panic when they apply such a change.
func ParsePeerURLs(texts []string) (types.URLs, error) {
	plain := make([]string, len(texts))
	for i, text := range texts {
		plain[i] = address.UnbracketIPv4(text)
	}
	return types.NewURLs(plain)
}
