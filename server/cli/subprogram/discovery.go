package subprogram

import (
	"crypto/x509"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go.etcd.io/etcd/client/pkg/v3/srv"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.uber.org/zap"

	"sluice/internal/keyfile"
)

// Discovery says where the endpoints come from: a list, or the SRV records of a domain.
type Discovery struct {
	List     []string // --endpoints
	Domain   string   // --discovery-srv; empty: the list counts
	Suffix   string   // --discovery-srv-name
	Insecure bool     // --insecure-discovery
}

// AddFlags adds the flags that fill d.
func (d *Discovery) AddFlags(fs *pflag.FlagSet) {
	fs.StringSliceVar(&d.List, "endpoints", []string{"127.0.0.1:2379"}, "endpoints of the cluster, separated by commas")
	fs.StringVar(&d.Domain, "discovery-srv", "", "domain whose SRV records name the endpoints")
	fs.StringVar(&d.Suffix, "discovery-srv-name", "", "suffix of the SRV records' service name")
	fs.BoolVar(&d.Insecure, "insecure-discovery", false,
		"accept SRV records of endpoints without TLS or with an untrusted certificate")
}

// Target is an endpoint with its rank among the others.
type Target struct {
	URL              string // of a record; as it was given, of the list
	Priority, Weight uint16 // of the record; 0 and 1 of the list
}

// Targets returns the endpoints. Those of a domain are dialled first unless that is switched off: one that has no TLS
// or accepts no connection is left out. When none is left the list counts, as it does in etcd.
func (d *Discovery) Targets(caFile string, log *zap.Logger) ([]Target, error) {
	if d.Domain == "" {
		return d.listed(), nil
	}
	found, err := srv.GetClient("etcd-client", d.Domain, d.Suffix)
	if err != nil {
		return nil, err
	}
	log.Info("discovered cluster from SRV",
		zap.String("srv-server", d.Domain), zap.Strings("endpoints", found.Endpoints))
	good := found.Endpoints
	if !d.Insecure {
		good, err = d.validate(found.Endpoints, caFile)
		if err != nil {
			log.Warn("failed to validate discovered endpoints", zap.String("srv-server", d.Domain),
				zap.Strings("endpoints", good), zap.Error(err))
		}
	}
	var targets []Target
	for i, e := range found.Endpoints {
		if slices.Contains(good, e) {
			targets = append(targets, Target{URL: e, Priority: found.SRVs[i].Priority, Weight: found.SRVs[i].Weight})
		}
	}
	if len(targets) == 0 {
		log.Warn("no discovered endpoint can be used; taking --endpoints", zap.Strings("endpoints", d.List))
		return d.listed(), nil
	}
	return targets, nil
}

// validate returns the https endpoints that accept a connection. etcd's check makes no TLS handshake, so all that it
// does with the CA file is to read it.
func (d *Discovery) validate(endpoints []string, caFile string) (good []string, err error) {
	var unusable error
	if caFile != "" {
		if unusable = keyfile.AddCAs(x509.NewCertPool(), caFile); keyfile.Fatal(unusable) {
			return nil, unusable
		}
	}
	good, err = transport.ValidateSecureEndpoints(transport.TLSInfo{ServerName: d.Domain}, endpoints)
	return good, errors.Join(unusable, err)
}

func (d *Discovery) listed() (targets []Target) {
	for _, e := range d.List {
		if e = strings.TrimSpace(e); e != "" {
			targets = append(targets, Target{URL: e, Weight: 1})
		}
	}
	return targets
}
