// Package lockout reports clients that cannot connect because of a certificate or CA file, or that may be unable to
// reconnect. Open connections hide that, and so do the probes on a metrics URL.
//
// A client's single mistake must not become a finding, even just after a renewal. A failed handshake therefore counts
// only if the reload of a file explains it, or if such failures keep happening.
package lockout

import (
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/server/conn/clientconn"
	"sluice/server/conn/tlsconfig"
	"sluice/server/conn/unserved"
)

const (
	// A series of failures ends after a pause that exceeds gRPC's longest backoff.
	pauseMax = 3 * time.Minute
	// Without a reload that explains it, a series is reported once it is longer than one command's retries.
	seriesMin   = 15 * time.Second
	failuresMin = 3
)

// Config describes the client listeners.
type Config struct {
	CertFile, CAFile string
	Hosts            []string // of the advertised URLs with TLS
	InForce          func() tlsconfig.Loaded
	Registry         prometheus.Registerer
}

// Check follows the handshakes of one member. It is safe for concurrent use.
type Check struct {
	cfg      Config
	rejected *prometheus.CounterVec
	open     openConnections

	mu      sync.Mutex       // guards the rest: handshakes write, Conditions reads
	working tlsconfig.Loaded // at the last successful handshake, or at the start
	covered map[string]bool  // the hosts for which any working certificate was valid
	// The failures in which a client has rejected the member's certificate, and the other way round.
	distrusted, unverified series
}

// series is a run of handshakes that have failed for one reason, with one version of a file.
type series struct {
	files       tlsconfig.Loaded
	first, last time.Time
	count       int
	host        string // of the last client
	explained   bool   // by the reload of the file
	total       bool   // explained, and no handshake has succeeded since
}

func (s *series) add(files tlsconfig.Loaded, remote string, explained bool) {
	now := time.Now()
	if !s.ongoing() {
		*s = series{first: now}
	}
	s.files, s.last, s.count = files, now, s.count+1
	s.host, _, _ = net.SplitHostPort(remote)
	s.explained, s.total = s.explained || explained, s.total || explained
}

func (s *series) ongoing() bool { return s.total || s.count > 0 && time.Since(s.last) <= pauseMax }

func (s *series) conditions(file string, reason calls.Reason) []condition.Condition {
	var found condition.Condition
	switch {
	case !s.ongoing():
		return nil
	case s.total:
		found = condition.Lockout.Bad("No new client has connected to {member} since it reloaded %s. Last error: %s.",
			file, reason)
	case s.explained:
		found = condition.Lockout.Bad("Some clients cannot connect to {member} since it reloaded %s. Last error: %s, "+
			"from %s.", file, reason, s.host)
	case s.count >= failuresMin && s.last.Sub(s.first) >= seriesMin:
		found = condition.Lockout.Warn("Some clients keep failing to connect to {member}. Last error: %s, from %s.",
			reason, s.host)
	default:
		return nil
	}
	return []condition.Condition{found}
}

// New returns a Check, and registers its counter.
func New(cfg Config) *Check {
	c := &Check{cfg: cfg, covered: map[string]bool{}, rejected: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "sluice_client_handshakes_rejected_total", Help: "TLS handshakes of clients that have failed, by reason.",
	}, []string{"reason"})}
	for _, reason := range []calls.Reason{
		calls.NoCertificate, calls.BadCertificate, calls.DistrustedMember, calls.WrongScheme, calls.Handshake,
	} {
		c.rejected.WithLabelValues(string(reason))
	}
	cfg.Registry.MustRegister(c.rejected)
	c.noteWorking(cfg.InForce())
	return c
}

// Handshake takes the result of a client's handshake.
func (c *Check) Handshake(conn *clientconn.Conn, err error) {
	now := c.cfg.InForce()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetReplaced(now)
	if err == nil {
		c.noteWorking(now)
		c.open.add(conn, now)
		return
	}
	reason := unserved.HandshakeReason(err)
	if reason != "" {
		c.rejected.WithLabelValues(string(reason)).Inc()
	}
	// A revoked certificate fails with another error: that client is meant to be locked out.
	failure, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case reason == calls.DistrustedMember:
		c.distrusted.add(now, conn.Remote(), !isPlainRenewal(c.working.Chain, now.Chain))
	case unverified:
		explained := now.CAs != c.working.CAs && verifies(failure.UnverifiedCertificates, c.working.CAs)
		c.unverified.add(now, conn.Remote(), explained)
	}
}

func (c *Check) noteWorking(now tlsconfig.Loaded) {
	c.working, c.distrusted.total, c.unverified.total = now, false, false
	for _, host := range c.cfg.Hosts {
		c.covered[host] = c.covered[host] || now.Chain[0].VerifyHostname(host) == nil
	}
}

// forgetReplaced ends the series whose file has changed, because that may have been the cure.
func (c *Check) forgetReplaced(now tlsconfig.Loaded) {
	if c.distrusted.count > 0 && !c.distrusted.files.Chain[0].Equal(now.Chain[0]) {
		c.distrusted = series{}
	}
	if !c.unverified.files.CAs.Equal(now.CAs) {
		c.unverified = series{}
	}
}

// Conditions reports the clients that are locked out, or may be once they reconnect.
func (c *Check) Conditions() []condition.Condition {
	now := c.cfg.InForce()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetReplaced(now)
	found := slices.Concat(c.unverified.conditions(c.cfg.CAFile, calls.BadCertificate),
		c.distrusted.conditions(c.cfg.CertFile, calls.DistrustedMember))
	older := c.open.olderThanCA(now)
	if older > 0 {
		found = append(found, condition.Lockout.Warn("{member} has a certificate from a new CA. Open connections "+
			"from before it trusted that CA: %d. Restart their clients, which may be unable to reconnect.", older))
	}
	lost := func(host string) bool { return c.covered[host] && now.Chain[0].VerifyHostname(host) != nil }
	i := slices.IndexFunc(c.cfg.Hosts, lost)
	if i >= 0 {
		found = append(found, condition.Lockout.Warn(
			"{member} has reloaded %s, which is no longer valid for its advertised host %s.",
			c.cfg.CertFile, c.cfg.Hosts[i]))
	}
	return found
}
