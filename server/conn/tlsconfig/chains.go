package tlsconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"slices"
)

// remote holds the certificates on which the other side of a connection depends.
type remote struct {
	sent    []*x509.Certificate
	chains  [][]*x509.Certificate // each ends at the first certificate that is in the CA file
	trusted []*x509.Certificate   // the CA file at the handshake
}

// remoteOf takes a nil cas if there is no CA file.
func remoteOf(st tls.ConnectionState, cas *credential[bundle]) remote {
	r := remote{sent: st.PeerCertificates, chains: st.VerifiedChains}
	if cas != nil {
		r.trusted = cas.current().certs
	}
	return r
}

// find returns a revoked certificate that the other side has sent, or one without which it has no path to a root. It
// returns nil if there is none. The other side chooses what it sends, and can omit any CA that is in the CA file.
func (r revocations) find(other remote) *x509.Certificate {
	if i := slices.IndexFunc(other.sent, r.includes); i >= 0 {
		return other.sent[i]
	}
	var revoked *x509.Certificate
	for _, chain := range other.chains {
		revoked = r.findAbove(chain[len(chain)-1:], other.trusted)
		if revoked == nil {
			break
		}
	}
	return revoked
}

// findAbove continues a path of trusted CAs to a root. It returns nil if some continuation has no revoked CA.
//
// Only the list of a CA's own issuer counts, and a root is never revoked. Serial numbers are often small, and a chance
// match would lock out every client.
func (r revocations) findAbove(path, trusted []*x509.Certificate) (revoked *x509.Certificate) {
	ca := path[len(path)-1]
	if bytes.Equal(ca.RawIssuer, ca.RawSubject) {
		return nil
	}
	if _, listed := r[string(ca.RawIssuer)][ca.SerialNumber.String()]; listed {
		return ca
	}
	for _, issuer := range trusted {
		if !bytes.Equal(issuer.RawSubject, ca.RawIssuer) || slices.ContainsFunc(path, issuer.Equal) {
			continue
		}
		if ca.CheckSignatureFrom(issuer) != nil { // a revoked CA and its replacement can have the same name
			continue
		}
		revoked = r.findAbove(append(slices.Clip(path), issuer), trusted)
		if revoked == nil {
			break
		}
	}
	return revoked
}
