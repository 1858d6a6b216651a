package config

import (
	"net/url"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"sluice/runtime/address"
)

// URLs is a list of listen or advertise addresses, sorted by their text as etcd keeps them.
type URLs []url.URL

// String joins the URLs with commas.
func (u URLs) String() string { return strings.Join(u.Strings(), ",") }

// Strings returns the text of each URL.
func (u URLs) Strings() []string { return types.URLs(u).StringSlice() }

// ParseURLs reads URLs under etcd's rules: a known scheme; host:port and no path for http and https.
func ParseURLs(texts []string) (URLs, error) {
	plain := make([]string, len(texts))
	for i, text := range texts {
		plain[i] = address.UnbracketIPv4(text)
	}
	urls, err := types.NewURLs(plain)
	return URLs(urls), err
}

// unbracketIPv4 rewrites the URLs of the settings that are kept as text. ParseURLs does the same for the others.
func (c *Config) unbracketIPv4() {
	c.InitialCluster = address.UnbracketIPv4(c.InitialCluster)
	c.TracingAddress = address.UnbracketIPv4(c.TracingAddress)
	for i, endpoint := range c.Discovery.Endpoints {
		c.Discovery.Endpoints[i] = address.UnbracketIPv4(endpoint)
	}
}

// Secure reports whether a listener at u speaks TLS.
func Secure(u url.URL) bool { return u.Scheme == "https" || u.Scheme == "unixs" }

// Unix reports whether u is a unix socket, and its path: unix:///abs/path or unix://rel:port.
func Unix(u url.URL) (path string, ok bool) {
	if u.Scheme != "unix" && u.Scheme != "unixs" {
		return "", false
	}
	return u.Host + u.Path, true
}

// InitialPeers parses --initial-cluster into the peer URLs of each name.
func (c *Config) InitialPeers() (map[string]URLs, error) { return parseCluster(c.InitialCluster) }

// parseCluster reads "name=url,name=url"; a name may come several times. A comma inside a URL is not
// possible, a '=' is, so names end at the first '='.
func parseCluster(text string) (map[string]URLs, error) {
	texts := make(map[string][]string)
	for _, pair := range strings.Split(text, ",") {
		if pair = strings.TrimSpace(pair); pair == "" {
			continue
		}
		name, u, _ := strings.Cut(pair, "=") // without a URL, ParseURLs says what is missing
		texts[name] = append(texts[name], u)
	}
	peers := make(map[string]URLs, len(texts))
	for name, list := range texts {
		urls, err := ParseURLs(list)
		if err != nil {
			return nil, err
		}
		peers[name] = urls
	}
	return peers, nil
}
