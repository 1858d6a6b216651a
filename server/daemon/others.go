package daemon

import (
	"crypto/tls"

	"sluice/server/conn/tlsconfig"
	"sluice/server/daemon/elsewhere"
)

// newOthersProbe returns the probe of the other members' client URLs.
func (d *Daemon) newOthersProbe() *elsewhere.Probe {
	urls := func() (urls []string) {
		for _, m := range d.member.Tables().Members.List() {
			if m.ID != d.member.MemberID() {
				urls = append(urls, m.ClientURLs...)
			}
		}
		return urls
	}
	return &elsewhere.Probe{Interval: d.cfg.Election / 2, TLS: d.clientDialTLS, URLs: urls, Network: d.machine.Network}
}

// clientDialTLS returns the configuration for dialing a client URL with this member's own certificate.
//
// It does not verify the other member. No flag names the CA of the servers' certificates, because --trusted-ca-file is
// for those of clients. The probe sends no secret, and its answer only decides whether to send clients elsewhere.
func (d *Daemon) clientDialTLS() *tls.Config {
	o, err := tlsOptions(d.cfg, d.cfg.ClientTLS)
	if err != nil {
		return nil
	}
	o.CRLFile, o.AllowedCNs, o.AllowedHostnames = "", nil, nil // these select clients
	if t := d.cfg.ClientTLS; t.ClientCertFile != "" {
		o.CertFile, o.KeyFile = t.ClientCertFile, t.ClientKeyFile
	}
	config, err := tlsconfig.Client(o, true)
	if err != nil {
		return nil // the defaults; the listener reports unusable files
	}
	return config
}

// servedElsewhere reports whether there is evidence that other members serve clients: this one is connected to a
// leader, has found a member that is ready, or was removed by them.
func (d *Daemon) servedElsewhere() bool {
	connected := d.member.HasConnectedLeader() && d.member.Leader() != d.member.MemberID()
	return connected || d.others.Serving() || d.member.Removed()
}
