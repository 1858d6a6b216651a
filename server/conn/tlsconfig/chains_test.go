package tlsconfig

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/wait"
)

// intermediate returns a CA that parent has signed.
func intermediate(t *testing.T, parent *pki.Identity, name string) *pki.Identity {
	ca := pki.NewCA(t, name)
	der, err := x509.CreateCertificate(rand.Reader, ca.Leaf, parent.Leaf, ca.Leaf.PublicKey, parent.PrivateKey)
	check(t, err)
	ca.Leaf, err = x509.ParseCertificate(der)
	check(t, err)
	ca.CertPEM = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	return ca
}

// handshake connects a client that sends only its own certificate. It returns the server's end and verdict.
func handshake(t *testing.T, server *tls.Config, client, root *pki.Identity) (*tls.Conn, error) {
	near, far := net.Pipe()
	t.Cleanup(func() { _, _ = near.Close(), far.Close() })
	cfg := client.TLS(root)
	cfg.ServerName = "127.0.0.1"
	go func() { _, _ = tls.Client(far, cfg).Read(make([]byte, 1)) }()
	conn := tls.Server(near, server)
	return conn, conn.HandshakeContext(wait.Context(t))
}

func TestRevokedIntermediateCAAdmitsNoClientThatOmitsIt(t *testing.T) {
	root := pki.NewCA(t, "root")
	upper, kept := intermediate(t, root, "upper"), intermediate(t, root, "kept")
	lower := intermediate(t, upper, "lower")
	set, o := new(Set), newFiles(t, root, root.Issue(t, "server"))
	write(t, o.TrustedCAFile, slices.Concat(root.CertPEM, upper.CertPEM, lower.CertPEM, kept.CertPEM))
	o.CRLFile = filepath.Join(t.TempDir(), "crl")
	write(t, o.CRLFile, root.Revoke(t))
	server, err := set.Server(o)
	check(t, err)
	open := map[*pki.Identity]*tls.Conn{}
	for _, ca := range []*pki.Identity{root, upper, lower, kept} {
		open[ca], err = handshake(t, server, ca.Issue(t, "client"), root)
		check(t, err)
	}

	// A client's certificate can have the same serial number as the root.
	write(t, o.CRLFile, root.Revoke(t, upper, root))
	for range 2 {
		set.poll(time.Now())
	}
	for ca, conn := range open {
		want := ca == root || ca == kept
		_, err := handshake(t, server, ca.Issue(t, "client"), root)
		stillOpen := conn.SetDeadline(time.Time{}) == nil
		if (err == nil) != want || stillOpen != want {
			t.Errorf("a client of %s: a new handshake gives %v, and the old connection is open: %t",
				ca.Leaf.Subject, err, stillOpen)
		}
	}
}
