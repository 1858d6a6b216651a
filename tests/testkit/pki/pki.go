// Package pki makes certificates and revocation lists for tests.
package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"testing"
	"time"
)

// Identity is a certificate for 127.0.0.1 with its key, for tests. It can act as a server, a client and a CA.
type Identity struct {
	tls.Certificate
	CertPEM, KeyPEM []byte
}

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
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name, Organization: []string{"test"}}, NotBefore: from, NotAfter: until,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: ca == nil, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	parent, signer := template, key
	if ca != nil {
		parent, signer = ca.Leaf, ca.PrivateKey.(*ecdsa.PrivateKey)
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	must(err)
	secret, err := x509.MarshalECPrivateKey(key)
	must(err)
	id := &Identity{
		CertPEM: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		KeyPEM:  pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: secret}),
	}
	id.Certificate, err = tls.X509KeyPair(id.CertPEM, id.KeyPEM)
	must(err)
	return id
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
