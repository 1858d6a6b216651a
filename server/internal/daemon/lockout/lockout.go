// Package lockout reports a reloaded certificate or CA file that keeps new clients from connecting. Open connections
// hide that, and so do the probes on a metrics URL.
//
// A client's own mistake must not become a finding, even just after a renewal. A failed handshake therefore counts only
// if the change of a file explains it, and only until a handshake succeeds.
package lockout

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"sync"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/server/internal/tlsconfig"
	"sluice/server/internal/unserved"
)

const runbook = "new-clients-cannot-connect"

// Config describes the client listeners.
type Config struct {
	CertFile, CAFile string
	Hosts            []string // of the advertised URLs with TLS
	InForce          func() tlsconfig.Loaded
}

// Check follows the handshakes of one member. It is safe for concurrent use.
type Check struct {
	cfg Config

	mu      sync.Mutex       // guards the rest: handshakes write, Conditions reads
	working tlsconfig.Loaded // at the last successful handshake, or at the start
	covered map[string]bool  // the hosts for which any working certificate was valid
	// The versions that have made a handshake fail since then; nil if none has.
	badCAs  *x509.CertPool
	badLeaf *x509.Certificate
}

// New assumes that the files in force work.
func New(cfg Config) *Check {
	c := &Check{cfg: cfg, covered: map[string]bool{}}
	c.Handshake(nil)
	return c
}

// Handshake takes the result of a client's handshake.
func (c *Check) Handshake(err error) {
	now := c.cfg.InForce()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
		c.working, c.badCAs, c.badLeaf = now, nil, nil
		for _, host := range c.cfg.Hosts {
			c.covered[host] = c.covered[host] || now.Chain[0].VerifyHostname(host) == nil
		}
	case unserved.HandshakeReason(err) == calls.DistrustedMember && !isPlainRenewal(c.working.Chain, now.Chain):
		c.badLeaf = now.Chain[0]
	case now.CAs != c.working.CAs && now.CAs != c.badCAs && wouldVerify(err, c.working.CAs):
		c.badCAs = now.CAs
	}
}

// Conditions reports the files in force that lock out clients.
func (c *Check) Conditions() (found []condition.Condition) {
	const locksOut = "No new client has connected to {member} since it reloaded %s. Last error: %s."
	now := c.cfg.InForce()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.badCAs != nil && c.badCAs.Equal(now.CAs) {
		found = append(found, condition.Credential.Bad(locksOut, c.cfg.CAFile, calls.BadCertificate).See(runbook))
	}
	if c.badLeaf == now.Chain[0] {
		found = append(found, condition.Credential.Bad(locksOut, c.cfg.CertFile, calls.DistrustedMember).See(runbook))
	}
	lost := func(host string) bool { return c.covered[host] && now.Chain[0].VerifyHostname(host) != nil }
	if i := slices.IndexFunc(c.cfg.Hosts, lost); i >= 0 {
		found = append(found, condition.Credential.Warn(
			"{member} has reloaded %s, which is no longer valid for its advertised host %s.",
			c.cfg.CertFile, c.cfg.Hosts[i]).See(runbook))
	}
	return found
}

// wouldVerify reports whether err is about a client certificate that roots accept.
func wouldVerify(err error, roots *x509.CertPool) bool {
	failure, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok || len(failure.UnverifiedCertificates) == 0 {
		return false
	}
	options := x509.VerifyOptions{
		Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	for _, intermediate := range failure.UnverifiedCertificates[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	_, err = failure.UnverifiedCertificates[0].Verify(options)
	return err == nil
}

// isPlainRenewal reports whether a client that has accepted one chain should accept the next.
func isPlainRenewal(before, after []*x509.Certificate) bool {
	old, next := before[0], after[0]
	if !slices.EqualFunc(before[1:], after[1:], (*x509.Certificate).Equal) {
		return false
	}
	if bytes.Equal(old.RawIssuer, old.RawSubject) { // clients have pinned it
		return old.Equal(next)
	}
	for _, name := range old.DNSNames {
		if !slices.Contains(next.DNSNames, name) {
			return false
		}
	}
	for _, ip := range old.IPAddresses {
		if !slices.ContainsFunc(next.IPAddresses, ip.Equal) {
			return false
		}
	}
	return bytes.Equal(old.RawIssuer, next.RawIssuer) && bytes.Equal(old.AuthorityKeyId, next.AuthorityKeyId) &&
		slices.Equal(old.ExtKeyUsage, next.ExtKeyUsage)
}
