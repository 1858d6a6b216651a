package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/url"
	"slices"

	"sluice/internal/condition"
	"sluice/server/config"
	"sluice/server/conn/clientconn"
	"sluice/server/daemon/joining"
	"sluice/server/daemon/lockout"
)

// reportConditions connects the daemon's own checks to the member's conditions.
func (d *Daemon) reportConditions() {
	set := &d.conditions
	if err := joining.CheckLatest(d.cfg); err != nil {
		set.Report("latest", condition.Setting.Warn("{member} could not use its --initial-restore: %v.", err))
	}
	if pinned := joining.Pinned(d.cfg); pinned && joining.StartsEmpty(d.cfg) {
		set.Report("pinned", condition.Unrestorable.Warn("A total loss would not bring this cluster back: {member} still "+
			"has --initial-restore=none, so it would not restore it. Restart it without that setting, or with "+
			"--initial-cluster-state=auto --initial-restore=latest."))
	} else if pinned {
		set.Report("pinned", condition.Unrestorable.Warn("A total loss would not bring this cluster back: {member} still "+
			"has the --initial-restore of an earlier restore, which lacks the writes since. Restart it with "+
			"--initial-restore=latest, and without --timeline, --to-revision or --to-time."))
	}
	set.Probe("peer-url", d.checkPeerURL)
	set.Probe("open-peer-url", d.checkOpenPeerURL)
	if listener, _ := tlsConfig(d.cfg, &d.credentials, d.cfg.PeerTLS); listener != nil { // Listen has checked the files
		set.Probe("peer-certificate", func() []condition.Condition { return d.checkPeerCertificates(listener) })
	}
}

// watchDeliveries reports responses that do not reach their clients, until ctx ends. Call it before serving.
func (d *Daemon) watchDeliveries(ctx context.Context) {
	deliveries := clientconn.NewDeliveries()
	for _, e := range d.endpoints {
		e.Deliveries = deliveries
	}
	d.conditions.Probe("undelivered", deliveries.Conditions)
	d.tasks.Go(func() { deliveries.Run(ctx) })
}

// watchClientFiles reports a reload that locks out clients. It returns the function that observes their handshakes.
func (d *Daemon) watchClientFiles() (handshake func(*clientconn.Conn, error), err error) {
	files := d.cfg.ClientTLS
	if files.Empty() {
		return nil, nil
	}
	var hosts []string
	for _, u := range d.cfg.AdvertiseClientURLs {
		if u.Scheme == "https" {
			hosts = append(hosts, u.Hostname())
		}
	}
	inForce, err := d.credentials.InForce(files.CertFile, files.KeyFile, files.TrustedCAFile)
	if err != nil {
		return nil, err
	}
	check := lockout.New(lockout.Config{
		CertFile: files.CertFile, CAFile: files.TrustedCAFile, Hosts: hosts, InForce: inForce,
		Registry: d.metrics.Registry(),
	})
	d.conditions.Probe("lockout", check.Conditions)
	return check.Handshake, nil
}

// checkPeerCertificates judges this member's certificates as a peer with the same CA file would. Established
// connections hide a bad renewal until the next restart. It only warns, because the peers may trust other CAs.
func (d *Daemon) checkPeerCertificates(listener *tls.Config) []condition.Condition {
	dialer := d.dialTLS.Config()
	alone := len(d.member.Tables().Members.List()) < 2
	if alone || dialer.InsecureSkipVerify || !slices.ContainsFunc(d.cfg.ListenPeerURLs, config.Secure) {
		return nil
	}
	files := d.cfg.PeerTLS
	served, _ := listener.GetCertificate(nil) // neither callback fails
	file, err := files.CertFile, verifyChain(served, dialer.RootCAs, x509.ExtKeyUsageServerAuth)
	for _, m := range d.member.Tables().Members.List() {
		for _, stored := range m.PeerURLs {
			if u, bad := url.Parse(stored); m.ID == d.member.MemberID() && bad == nil && u.Scheme == "https" {
				err = cmp.Or(err, served.Leaf.VerifyHostname(cmp.Or(dialer.ServerName, u.Hostname())))
			}
		}
	}
	if err == nil && listener.ClientAuth == tls.RequireAndVerifyClientCert {
		presented, _ := dialer.GetClientCertificate(nil)
		file = cmp.Or(files.ClientCertFile, file)
		err = verifyChain(presented, dialer.RootCAs, x509.ExtKeyUsageClientAuth)
	}
	return condition.If(err != nil, condition.PeerCertificate.Warn("Peers would reject %s of {member}: %v. "+
		"Restart no member until this is corrected.", file, err))
}

// verifyChain ignores an expiry, which has a condition of its own.
func verifyChain(cert *tls.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage) error {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
	for _, der := range cert.Certificate[1:] {
		if intermediate, err := x509.ParseCertificate(der); err == nil {
			options.Intermediates.AddCert(intermediate)
		}
	}
	_, err := cert.Leaf.Verify(options)
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return nil
	}
	return err
}
