package daemon

import (
	"go.uber.org/zap"

	"sluice/runtime/member"
	"sluice/server/config"
	"sluice/server/discovery"
)

// configureDiscovery sets up DNS or service discovery of the initial cluster, if c asks for it.
func configureDiscovery(m *member.Config, c *config.Config, dns discovery.DNS, log *zap.Logger) {
	switch {
	case c.DiscoverySRV != "":
		srv := &discovery.SRV{
			Domain: c.DiscoverySRV, Suffix: c.DiscoverySRVName, Name: c.Name, Advertised: c.AdvertisePeerURLs,
			DNS: dns, Logger: log,
		}
		m.LookUp = srv.InitialCluster
	case len(c.Discovery.Endpoints) > 0:
		m.Founders = &discovery.Registry{
			Token: c.Discovery.Token, RequestTimeout: c.Discovery.RequestTimeout, Logger: log,
			Connect: discovery.Client(c.Discovery, log),
		}
	}
}

// peerServerName returns the name that peer certificates must have, or "" for the peer's host name. Peers discovered
// through DNS must have a certificate for the domain, unless a peer CA is configured.
func peerServerName(c *config.Config) string {
	if c.DiscoverySRV == "" || c.PeerTLS.TrustedCAFile != "" {
		return ""
	}
	for _, u := range c.AdvertisePeerURLs {
		if u.Scheme == "https" {
			return c.DiscoverySRV
		}
	}
	return ""
}
