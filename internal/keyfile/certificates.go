package keyfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
)

// Certificates returns the certificates of a CA file. Like etcd, it takes a certificate under any label.
func (f File) Certificates() (certs []*x509.Certificate, err error) {
	var s skips
	for _, p := range f.blocks(&s, isCertificate, certificate) {
		if cert := f.parseCertificate(&s, p); cert != nil {
			certs = append(certs, cert)
		}
	}
	if len(certs) == 0 {
		return nil, s.missing(f, "certificate")
	}
	return certs, s.err()
}

func isCertificate(der []byte) bool {
	_, err := x509.ParseCertificate(der)
	return err == nil
}

func (f File) parseCertificate(s *skips, p part) *x509.Certificate {
	cert, err := x509.ParseCertificate(p.der)
	if err != nil {
		s.add(f, p, fmt.Sprintf("the certificate is damaged or not supported: %v", err))
	}
	return cert
}

// AddCAs adds the certificates of a CA file to pool.
func AddCAs(pool *x509.CertPool, path string) error {
	f, err := Read(path)
	if err != nil {
		return err
	}
	certs, err := f.Certificates()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return err
}

// KeyPair returns a certificate chain with its key, and with Leaf set. Both may be in the same file.
func KeyPair(certFile, keyFile File) (tls.Certificate, error) {
	var s skips
	var chain []byte
	var leaf *x509.Certificate
	for _, p := range certFile.blocks(&s, nil, certificate) {
		// The other side may understand an intermediate certificate that package x509 does not. It cannot understand
		// the trust settings that OpenSSL appends under another label.
		cert := certFile.parseCertificate(&s, p)
		if cert == nil && p.label != "CERTIFICATE" {
			continue
		}
		if chain == nil {
			leaf = cert
		}
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.der})...)
	}
	if leaf == nil {
		return tls.Certificate{}, s.missing(certFile, "certificate")
	}
	key, err := keyFile.privateKey(&s)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil && len(s) > 0 {
		return tls.Certificate{}, fmt.Errorf("%w (%s)", err, s[0])
	} else if err != nil {
		return tls.Certificate{}, fmt.Errorf("%w (%s, %s)", err, certFile.Name, keyFile.Name)
	}
	pair.Leaf = leaf // GODEBUG can leave it unset
	return pair, s.err()
}

// ReadKeyPair is KeyPair for two paths.
func ReadKeyPair(certPath, keyPath string) (tls.Certificate, error) {
	if certPath == "" || keyPath == "" {
		return tls.Certificate{}, errors.New("a certificate and its key must be set together")
	}
	certFile, err := Read(certPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	keyFile, err := Read(keyPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	return KeyPair(certFile, keyFile)
}

// RevocationLists returns the lists of a file: any number in DER, and then any number in PEM. A part that may be a
// damaged list makes the whole file unusable, because skipping it would admit revoked certificates.
func (f File) RevocationLists() (lists []*x509.RevocationList, err error) {
	const want = "not a revocation list of version 2 in PEM or DER format"
	rest := f.Data
	for {
		der := bytes.TrimLeft(rest, " \t\r\n")
		list, err := x509.ParseRevocationList(der)
		if err != nil {
			break
		}
		lists, rest = append(lists, list), der[len(list.Raw):]
	}
	var s skips
	for _, p := range decode(rest) {
		switch {
		case p.fault != "" && (p.kind() == revocationList || p.kind() == unknown):
			return nil, fmt.Errorf("%s, line %d: %s: %s", f.Name, p.line, want, p.fault)
		case p.fault != "":
			s.add(f, p, p.fault)
		case p.kind() == revocationList:
			list, err := x509.ParseRevocationList(p.der)
			if err != nil {
				return nil, fmt.Errorf("%s, line %d: %s: %w", f.Name, p.line, want, err)
			}
			lists = append(lists, list)
		case p.kind() == unknown:
			s.add(f, p, unsupported(p))
		}
	}
	if len(lists) == 0 {
		return nil, fmt.Errorf("%s: %s", f.Name, want)
	}
	return lists, s.err()
}
