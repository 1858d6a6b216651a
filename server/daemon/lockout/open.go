package lockout

import (
	"crypto/x509"
	"slices"
	"sync/atomic"

	"sluice/server/conn/clientconn"
	"sluice/server/conn/tlsconfig"
)

// openConnections counts the open connections by the CA file that was in force at their handshakes. The member's file
// stands in for the clients' own, because a rotation changes them all in one step.
type openConnections struct{ groups []*group }

// group has the connections of one version of the CA file.
type group struct {
	cas      *x509.CertPool
	coversUs bool // cas accepted the member's own certificate, so clients probably have the same CAs
	open     atomic.Int64
}

// Release implements clientconn.Resource.
func (g *group) Release() { g.open.Add(-1) }

func (o *openConnections) add(conn *clientconn.Conn, now tlsconfig.Loaded) {
	o.groups = slices.DeleteFunc(o.groups, func(g *group) bool { return g.cas != now.CAs && g.open.Load() == 0 })
	if len(o.groups) == 0 || o.groups[len(o.groups)-1].cas != now.CAs {
		o.groups = append(o.groups, &group{cas: now.CAs, coversUs: verifies(now.Chain, now.CAs)})
	}
	newest := o.groups[len(o.groups)-1]
	newest.open.Add(1)
	conn.Attach(newest)
}

// olderThanCA returns the number of connections that began before the CA file had the CA of the member's certificate.
func (o *openConnections) olderThanCA(now tlsconfig.Loaded) (count int64) {
	for _, g := range o.groups {
		if g.coversUs && g.cas != now.CAs && !verifies(now.Chain, g.cas) && verifies(now.Chain, now.CAs) {
			count += g.open.Load()
		}
	}
	return count
}
