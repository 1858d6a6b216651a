package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"

	"sluice/internal/keyfile"
)

// keyPair is a certificate chain with its key.
type keyPair struct {
	tls.Certificate
	chain    []*x509.Certificate
	validity validity
}

// parseKeyPair parses a certificate file and a key file. It does not replace a working chain with one that is expired
// or not valid yet.
func parseKeyPair(v *version, old *keyPair) (*keyPair, validity, error) {
	cert, err := keyfile.KeyPair(v.files[0], v.files[1])
	if err = v.tolerate(err); err != nil {
		return nil, validity{}, err
	}
	pair := &keyPair{Certificate: cert}
	for _, der := range cert.Certificate {
		if parsed, err := x509.ParseCertificate(der); err == nil { // KeyPair has reported the others
			pair.chain = append(pair.chain, parsed)
		}
	}
	pair.validity = firstToExpire(pair.chain)
	if old == nil {
		return pair, pair.validity, nil
	}
	leaf := validity{from: cert.Leaf.NotBefore, until: cert.Leaf.NotAfter}
	if now := time.Now(); !leaf.includes(now) && old.validity.includes(now) {
		return nil, validity{}, fmt.Errorf("certificate is valid only from %s to %s",
			leaf.from.Format(time.RFC3339), leaf.until.Format(time.RFC3339))
	}
	return pair, pair.validity, nil
}

// parseAnonymousKeyPair is parseKeyPair for a certificate that must not name a user.
func parseAnonymousKeyPair(v *version, old *keyPair) (*keyPair, validity, error) {
	pair, valid, err := parseKeyPair(v, old)
	if err == nil && pair.Leaf.Subject.CommonName != "" {
		return nil, validity{}, fmt.Errorf("cert has non empty Common Name (%s)", pair.Leaf.Subject.CommonName)
	}
	return pair, valid, err
}

// bundle is the content of a CA file.
type bundle struct {
	pool  *x509.CertPool
	certs []*x509.Certificate
}

func parseBundle(v *version, _ *bundle) (*bundle, validity, error) {
	certs, err := v.files[0].Certificates()
	if err = v.tolerate(err); err != nil {
		return nil, validity{}, err
	}
	b := &bundle{pool: x509.NewCertPool(), certs: certs}
	for _, cert := range certs {
		b.pool.AddCert(cert)
	}
	return b, firstToExpire(certs), nil
}

func firstToExpire(certs []*x509.Certificate) (v validity) {
	for i, cert := range certs {
		if i == 0 || cert.NotAfter.Before(v.until) {
			v = validity{cert.NotBefore, cert.NotAfter, cert.Subject.String()}
		}
	}
	if len(certs) == 1 {
		v.subject = ""
	}
	return v
}
