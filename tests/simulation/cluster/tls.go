package cluster

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"time"
)

func (c *Cluster) certFile() string { return filepath.Join(c.Dir, "cert.pem") }

// useTLS makes one certificate, which is its own CA and names the addresses of all members.
func (c *Cluster) useTLS() error {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{Organization: []string{"simulation"}}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
	}
	for n := range membersMax {
		template.IPAddresses = append(template.IPAddresses, memberAddr(n+1).AsSlice())
	}
	der, certErr := x509.CreateCertificate(rand.Reader, template, template, public, private)
	pkcs8, keyErr := x509.MarshalPKCS8PrivateKey(private)
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	key, keyFile := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8}), filepath.Join(c.Dir, "key.pem")

	c.scheme, c.tls = "https", &tls.Config{RootCAs: x509.NewCertPool()}
	c.tls.RootCAs.AppendCertsFromPEM(cert)
	c.tlsFlags = []string{
		"--cert-file=" + c.certFile(), "--key-file=" + keyFile, "--peer-cert-file=" + c.certFile(),
		"--peer-key-file=" + keyFile, "--peer-trusted-ca-file=" + c.certFile(), "--peer-client-cert-auth",
	}
	return errors.Join(certErr, keyErr, os.WriteFile(c.certFile(), cert, 0o600), os.WriteFile(keyFile, key, 0o600))
}
