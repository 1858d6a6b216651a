package lockout

import (
	"bytes"
	"crypto/x509"
	"slices"
)

// verifies reports whether roots accept a chain, for any use.
func verifies(chain []*x509.Certificate, roots *x509.CertPool) bool {
	if len(chain) == 0 || roots == nil {
		return false
	}
	options := x509.VerifyOptions{
		Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}
	for _, intermediate := range chain[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	_, err := chain[0].Verify(options)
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
