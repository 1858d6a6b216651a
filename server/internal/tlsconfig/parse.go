package tlsconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"time"
)

var errNoCertificate = errors.New("contains no certificate")

// keyPair is a certificate chain with its key.
type keyPair struct {
	tls.Certificate
	chain    []*x509.Certificate
	validity validity
}

// parseKeyPair parses a certificate file and a key file. It does not replace a working chain with one that is
// truncated, expired or not valid yet.
func parseKeyPair(contents [][]byte, old *keyPair) (*keyPair, validity, error) {
	cert, err := tls.X509KeyPair(contents[0], contents[1])
	if err != nil {
		return nil, validity{}, err
	}
	chain, damaged := parseCertificates(contents[0])
	if cert.Leaf, err = x509.ParseCertificate(cert.Certificate[0]); err != nil { // GODEBUG can leave Leaf unset
		return nil, validity{}, err
	}
	pair := &keyPair{Certificate: cert, chain: chain, validity: firstToExpire(chain)}
	if old == nil {
		return pair, pair.validity, nil
	}
	if damaged > 0 {
		return nil, validity{}, damageError(damaged)
	}
	leaf := validity{from: cert.Leaf.NotBefore, until: cert.Leaf.NotAfter}
	if now := time.Now(); !leaf.includes(now) && old.validity.includes(now) {
		return nil, validity{}, fmt.Errorf("certificate is valid only from %s to %s",
			leaf.from.Format(time.RFC3339), leaf.until.Format(time.RFC3339))
	}
	return pair, pair.validity, nil
}

// parseAnonymousKeyPair is parseKeyPair for a certificate that must not name a user.
func parseAnonymousKeyPair(contents [][]byte, old *keyPair) (*keyPair, validity, error) {
	pair, valid, err := parseKeyPair(contents, old)
	if err == nil && pair.Leaf.Subject.CommonName != "" {
		return nil, validity{}, fmt.Errorf("cert has non empty Common Name (%s)", pair.Leaf.Subject.CommonName)
	}
	return pair, valid, err
}

// bundle is the content of a CA file.
type bundle struct {
	pool    *x509.CertPool
	certs   []*x509.Certificate
	damaged int // certificates that were skipped
}

// parseBundle parses a CA file. At startup it skips damaged certificates. Later it rejects a file that has more of
// them, because that would silently drop a CA.
func parseBundle(contents [][]byte, old *bundle) (*bundle, validity, error) {
	certs, damaged := parseCertificates(contents[0])
	if len(certs) == 0 {
		return nil, validity{}, errNoCertificate
	}
	if old != nil && damaged > old.damaged {
		return nil, validity{}, damageError(damaged)
	}
	b := &bundle{pool: x509.NewCertPool(), certs: certs, damaged: damaged}
	for _, cert := range certs {
		b.pool.AddCert(cert)
	}
	return b, firstToExpire(certs), nil
}

func damageError(n int) error {
	return fmt.Errorf("%d of the certificates in the file are truncated or damaged", n)
}

// parseCertificates returns the certificates of a PEM file, and the number of those that it could not parse.
func parseCertificates(text []byte) (certs []*x509.Certificate, damaged int) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" || len(block.Headers) > 0 {
			continue
		}
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			certs = append(certs, cert)
		}
	}
	for line := range bytes.Lines(text) {
		if bytes.HasPrefix(line, []byte("-----BEGIN CERTIFICATE-----")) {
			damaged++
		}
	}
	return certs, max(0, damaged-len(certs))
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
