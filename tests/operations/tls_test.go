//go:build integration || long

package operations

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
)

// useMutualTLS makes clients and peers present and verify one self-signed certificate. It has no common name, so users
// authenticate by password.
func useMutualTLS(t *testing.T, c *process.Cluster) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	check(t, err)
	template := &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"test"}},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	check(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	check(t, err)
	dir := t.TempDir()
	certFile, keyFile := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	check(t, os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600))
	check(t, os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600))
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	check(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(pair.Leaf)

	c.SecurePeers()
	for _, d := range c.Members {
		d.Client = strings.Replace(d.Client, "http:", "https:", 1)
		d.TLS = &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}
		d.Extra = append(d.Extra, "--peer-auto-tls=false")
		for _, prefix := range []string{"--", "--peer-"} {
			d.Extra = append(d.Extra, prefix+"cert-file="+certFile, prefix+"key-file="+keyFile,
				prefix+"trusted-ca-file="+certFile, prefix+"client-cert-auth")
		}
	}
}
