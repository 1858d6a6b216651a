package process

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sluice/bench/process/certificates"
)

// Certify writes a CA and a certificate for 127.0.0.1 to dir, and returns the clients' configuration and the daemon's
// flags. With mutual, the daemon requires client certificates.
func Certify(dir string, mutual bool) (*tls.Config, []string, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, nil, fmt.Errorf("make certificates: %w", err)
	}
	ca, err := issue(filepath.Join(dir, "ca"), nil)
	if err != nil {
		return nil, nil, err
	}
	own := filepath.Join(dir, "member")
	member, err := issue(own, ca)
	if err != nil {
		return nil, nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(ca.Leaf)
	config := &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}
	flags := []string{"--cert-file=" + own + ".pem", "--key-file=" + own + ".key"}
	if mutual {
		config.Certificates = []tls.Certificate{member.Certificate}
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
func issue(path string, ca *certificates.Identity) (*certificates.Identity, error) {
	id, err := certificates.Issue(ca, filepath.Base(path), time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour))
	if err != nil {
		return nil, err
	}
	for file, content := range map[string][]byte{path + ".pem": id.CertPEM, path + ".key": id.KeyPEM} {
		if err := os.WriteFile(file, content, 0o600); err != nil {
			return nil, fmt.Errorf("write a certificate: %w", err)
		}
	}
	return id, nil
}
