package daemon

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"sluice/internal/durable"
	"sluice/internal/keyfile"
	"sluice/runtime/start/bootstrap"
	"sluice/server/config"
	"sluice/server/conn/tlsconfig"
)

// year is the unit of --self-signed-cert-validity.
const year = 365 * 24 * time.Hour

var errNoValidity = errors.New("--self-signed-cert-validity must be greater than 0")

// autoCertificates creates or reuses the certificates for --auto-tls and --peer-auto-tls, stores their paths in c,
// and has files renew them.
func autoCertificates(c *config.Config, files *tlsconfig.Set, log *zap.Logger) error {
	if c.ClientAutoTLS || c.PeerAutoTLS { // the certificates are in the data directory, and are written before it opens
		if err := bootstrap.CheckDataDir(c.DataDir, c.WALDir); err != nil {
			return err
		}
	}
	for _, side := range []struct {
		auto  bool
		name  string
		tls   *config.TLS
		hosts config.URLs
	}{
		{c.ClientAutoTLS, "client", &c.ClientTLS, c.ListenClientURLs},
		{c.PeerAutoTLS, "peer", &c.PeerTLS, c.ListenPeerURLs},
	} {
		if !side.auto {
			continue
		}
		if !side.tls.Empty() {
			log.Warn("ignoring "+side.name+" auto TLS since certs given", zap.String("cert-file", side.tls.CertFile))
			continue
		}
		var hosts []string
		for _, u := range side.hosts {
			hosts = append(hosts, u.Host)
		}
		dir := fixturesDir(c, side.name)
		valid := time.Duration(c.SelfSignedCertValid) * year
		cert, key, err := SelfSignedCertificate(dir, hosts, time.Now(), valid, log)
		if err == nil {
			err = files.Renew(cert, key, func() error {
				_, _, err := SelfSignedCertificate(dir, hosts, time.Now(), valid, log)
				return err
			})
		}
		if err != nil {
			return fmt.Errorf("generate a certificate for the %s URLs: %w", side.name, err)
		}
		side.tls.CertFile, side.tls.KeyFile = cert, key
	}
	return nil
}

// SelfSignedCertificate returns the certificate and key files in dir. It creates them if either is missing or empty,
// and renews a self-signed certificate that is about to expire. A failed renewal is only logged, so that a full volume
// does not prevent a start.
func SelfSignedCertificate(
	dir string, hosts []string, now time.Time, valid time.Duration, log *zap.Logger,
) (certFile, keyFile string, err error) {
	certFile, keyFile = certificateFiles(dir)
	issue := func(key *ecdsa.PrivateKey) error {
		if valid <= 0 {
			return errNoValidity
		}
		log.Warn("automatically generate certificates", zap.Time("certificate-validity-bound-not-after", now.Add(valid)))
		cert, err := selfSign(key, hosts, now, valid)
		if err != nil {
			return err
		}
		return writePEM(certFile, 0o644, "CERTIFICATE", cert)
	}
	if hasContent(certFile) && hasContent(keyFile) {
		old, err := keyfile.ReadKeyPair(certFile, keyFile)
		if keyfile.Fatal(err) {
			return "", "", fmt.Errorf("load certificate %s, key %s: %w", certFile, keyFile, err)
		}
		leaf := old.Leaf
		key, _ := old.PrivateKey.(*ecdsa.PrivateKey) // kept on renewal, so that one rename completes it
		generated := key != nil && bytes.Equal(leaf.RawIssuer, leaf.RawSubject)
		if generated && tlsconfig.DueForRenewal(leaf, now) {
			if err := issue(key); err != nil {
				log.Warn("cannot renew the generated certificate", zap.String("path", certFile), zap.Error(err))
			}
		}
		return certFile, keyFile, nil
	}
	if valid <= 0 {
		return "", "", errNoValidity
	}
	if err := os.Remove(certFile); err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", "", err // after a crash, it would not match the new key
	}
	key, err := createKey(keyFile)
	if err != nil {
		return "", "", err
	}
	return certFile, keyFile, issue(key)
}

// fixturesDir returns the directory of the generated certificate for the client or the peer URLs.
func fixturesDir(c *config.Config, side string) string {
	return filepath.Join(c.DataDir, "fixtures", side)
}

func certificateFiles(dir string) (certFile, keyFile string) {
	return filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
}

func hasContent(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Size() > 0
}

func createKey(path string) (*ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P521(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	secret, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode the key: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	return key, writePEM(path, 0o600, "EC PRIVATE KEY", secret)
}

func selfSign(key *ecdsa.PrivateKey, hosts []string, now time.Time, valid time.Duration) (der []byte, err error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 128))
	if err != nil {
		return nil, fmt.Errorf("choose a serial number: %w", err)
	}
	template := x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{Organization: []string{"etcd"}},
		NotBefore: now, NotAfter: now.Add(valid),
		KeyUsage:    x509.KeyUsageKeyEncipherment | x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, BasicConstraintsValid: true, IsCA: true,
	}
	for _, host := range hosts {
		if h, _, err := net.SplitHostPort(host); err == nil {
			host = h
		}
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	if der, err = x509.CreateCertificate(rand.Reader, &template, &template, &key.PublicKey, key); err != nil {
		return nil, fmt.Errorf("sign: %w", err)
	}
	return der, nil
}

// writePEM replaces a file atomically and durably.
func writePEM(path string, mode os.FileMode, kind string, data []byte) error {
	return durable.WriteFile(path, path+".tmp", pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: data}), mode)
}
