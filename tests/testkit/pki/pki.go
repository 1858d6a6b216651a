// Package pki makes certificates and revocation lists for tests.
package pki

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"

	"sluice/bench/process/certificates"
)

// Identity is a certificate for 127.0.0.1 with its key, for tests. It can act as a server, a client and a CA.
type Identity certificates.Identity

// NewCA returns a self-signed identity that is valid for a day.
func NewCA(t testing.TB, name string) *Identity {
	t.Helper()
	return NewIdentity(t, nil, name, time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour))
}

// Issue returns an identity signed by ca that is valid for an hour.
func (ca *Identity) Issue(t testing.TB, name string) *Identity {
	t.Helper()
	return NewIdentity(t, ca, name, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))
}

// NewIdentity returns an identity with the common name given, signed by ca, or by itself if ca is nil.
func NewIdentity(t testing.TB, ca *Identity, name string, from, until time.Time) *Identity {
	t.Helper()
	id, err := certificates.Issue((*certificates.Identity)(ca), name, from, until)
	if err != nil {
		t.Fatal(err)
	}
	return (*Identity)(id)
}

// Revoke returns a DER revocation list, signed by ca, of the given identities.
func (ca *Identity) Revoke(t testing.TB, revoked ...*Identity) []byte {
	t.Helper()
	list := &x509.RevocationList{
		Number: ca.Leaf.SerialNumber, ThisUpdate: ca.Leaf.NotBefore, NextUpdate: ca.Leaf.NotAfter,
	}
	for _, id := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: id.Leaf.SerialNumber, RevocationTime: time.Now()})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, ca.Leaf, ca.PrivateKey.(*ecdsa.PrivateKey))
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// TLS returns a configuration that presents id and trusts cas, as a client or as a server.
func (id *Identity) TLS(cas ...*Identity) *tls.Config {
	pool := x509.NewCertPool()
	for _, ca := range cas {
		pool.AddCert(ca.Leaf)
	}
	return &tls.Config{
		RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
		Certificates: []tls.Certificate{id.Certificate},
		// Without the callback, a client withholds a certificate whose CA the server has not listed.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &id.Certificate, nil },
	}
}
