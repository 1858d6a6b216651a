package process

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Certify writes a CA and a certificate for 127.0.0.1 to dir, and returns the clients' configuration and the daemon's
// flags. With mutual, the daemon requires client certificates.
func Certify(dir string, mutual bool) (*tls.Config, []string, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, nil, fmt.Errorf("make certificates: %w", err)
	}
	ca, caKey, err := issue(filepath.Join(dir, "ca"), nil, nil)
	if err != nil {
		return nil, nil, err
	}
	own := filepath.Join(dir, "member")
	if _, _, err := issue(own, ca, caKey); err != nil {
		return nil, nil, err
	}
	pair, err := tls.LoadX509KeyPair(own+".pem", own+".key")
	if err != nil {
		return nil, nil, fmt.Errorf("make certificates: %w", err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(ca)
	config := &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}
	flags := []string{"--cert-file=" + own + ".pem", "--key-file=" + own + ".key"}
	if mutual {
		config.Certificates = []tls.Certificate{pair}
		flags = append(flags, "--client-cert-auth", "--trusted-ca-file="+filepath.Join(dir, "ca.pem"))
	}
	return config, flags, nil
}

// RequireCertificates turns on mutual TLS on the client and peer ports. Call it before the cluster starts. It writes
// ca.pem, member.pem and member.key to dir, which clients may use too.
func RequireCertificates(c *Cluster, dir string) error {
	config, flags, err := Certify(dir, true)
	if err != nil {
		return err
	}
	secure := strings.NewReplacer("http://", "https://")
	for _, d := range c.Members {
		d.Client, d.Peer, d.TLS, d.Extra = secure.Replace(d.Client), secure.Replace(d.Peer), config, slices.Clone(d.Extra)
		d.Advertised = secure.Replace(d.Advertised)
		for i, other := range d.Others {
			d.Others[i] = secure.Replace(other)
		}
		for _, flag := range flags {
			d.Extra = append(d.Extra, flag, "--peer-"+strings.TrimPrefix(flag, "--"))
		}
	}
	return nil
}

// issue writes path.pem and path.key: an authority if ca is nil, else a certificate signed by ca.
func issue(path string, ca *x509.Certificate, caKey *ecdsa.PrivateKey) (*x509.Certificate, *ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("make a key: %w", err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: filepath.Base(path)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	if ca == nil {
		template.IsCA, template.BasicConstraintsValid, template.KeyUsage = true, true, x509.KeyUsageCertSign
		template.ExtKeyUsage = nil
		ca, caKey = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca, &key.PublicKey, caKey)
	if err != nil {
		return nil, nil, fmt.Errorf("make a certificate: %w", err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, nil, fmt.Errorf("make a certificate: %w", err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, fmt.Errorf("make a key: %w", err)
	}
	for file, block := range map[string]*pem.Block{
		path + ".pem": {Type: "CERTIFICATE", Bytes: der}, path + ".key": {Type: "PRIVATE KEY", Bytes: secret},
	} {
		if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
			return nil, nil, fmt.Errorf("write a certificate: %w", err)
		}
	}
	return certificate, key, nil
}
