package daemon

import (
	"go.uber.org/zap"

	"sluice/runtime"
	"sluice/server/config"
	"sluice/server/discovery"
)

// findOthers adds to m the way to the other founders that the settings name. dns is the resolver of this machine.
func findOthers(m *runtime.Config, c *config.Config, dns discovery.DNS, log *zap.Logger) {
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

// peerServerName is the name that certificates of other members have to have, empty for their host: members that
// are found in a domain are vouched for by the domain, unless authorities of their own are given.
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
