package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/runtime/settings"
)

// Discovery holds the settings of the discovery service and of its client.
type Discovery struct {
	Endpoints             []string
	Token                 string
	DialTimeout           time.Duration
	RequestTimeout        time.Duration
	KeepAliveTime         time.Duration
	KeepAliveTimeout      time.Duration
	InsecureTransport     bool
	InsecureSkipTLSVerify bool
	CertFile, KeyFile     string
	CAFile                string
	User, Password        string

	// Configuration file only.
	ServerName      string // that the service's certificate has to have; empty: its host
	AuthToken       string
	RequestBytesMax int // sent; 0 is the client's default
	RecvBytesMax    int // received; 0 is the client's default
}

func checkBootstrap(c *Config, explicit map[string]bool) error {
	d, ways := c.Discovery, 0
	listed := explicit["initial-cluster"] && c.InitialCluster != ""
	for _, way := range []bool{listed, c.DiscoverySRV != "", len(d.Endpoints) > 0} {
		if way {
			ways++
		}
	}
	if ways > 1 {
		return errors.New(`multiple discovery or bootstrap flags are set. ` +
			`Choose one of "initial-cluster", "discovery-endpoints" or "discovery-srv"`)
	}
	if (d.Token == "") != (len(d.Endpoints) == 0) {
		return errors.New("both --discovery-token and --discovery-endpoints must be set")
	}
	for _, endpoint := range d.Endpoints {
		if strings.TrimSpace(endpoint) == "" {
			return errors.New("--discovery-endpoints must not contain empty endpoints")
		}
	}
	if !slices.Contains(settings.MustLookup("initial-cluster-state").Choices, c.InitialClusterState) {
		return fmt.Errorf("unexpected clusterState %q", c.InitialClusterState)
	}
	return nil
}

// prepareCluster settles what is known of the initial cluster before others are asked: with SRV records nothing,
// with a discovery service this member, whose token is the cluster's.
func (c *Config) prepareCluster() {
	switch {
	case c.DiscoverySRV != "":
		c.InitialCluster = ""
	case len(c.Discovery.Endpoints) > 0:
		c.InitialCluster, c.InitialClusterToken = clusterOf(c.Name, c.AdvertisePeerURLs), c.Discovery.Token
	}
}
