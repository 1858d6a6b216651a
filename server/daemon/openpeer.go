package daemon

import (
	"net/url"
	"slices"
	"strings"

	"sluice/internal/condition"
	"sluice/runtime/address"
	"sluice/server/config"
)

// checkOpenPeerURL points out a peer URL that bypasses authentication. It is only a notice, because the member cannot
// see a firewall.
func (d *Daemon) checkOpenPeerURL() []condition.Condition {
	return condition.If(hasOpenPeerURL(d.cfg) && d.member.Tables().Auth.Enabled(), condition.Notice.At(condition.Info,
		"The peer URL of {member} needs no certificate, so whoever reaches it bypasses authentication. Require peer "+
			"certificates, or admit only the members to that port."))
}

// hasOpenPeerURL reports whether another host could connect as a peer without a certificate.
func hasOpenPeerURL(c *config.Config) bool {
	verifies := c.PeerTLS.TrustedCAFile != "" || c.PeerTLS.ClientCertAuth
	return slices.ContainsFunc(c.ListenPeerURLs, func(u url.URL) bool {
		local := strings.HasPrefix(u.Scheme, "unix") || address.IsLoopback(u.Hostname())
		protected := config.Secure(u) && verifies
		return !local && !protected
	})
}
