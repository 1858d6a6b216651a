package proxy

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/internal/ports"
	"sluice/server/cli/subprogram"
	"sluice/server/conn/tlsconfig"
)

// certificate writes a certificate for 127.0.0.1 that has signed itself.
func certificate(t *testing.T, commonName string) (certFile, keyFile string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: commonName}, NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	certFile, keyFile = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	for file, block := range map[string]*pem.Block{
		certFile: {Type: "CERTIFICATE", Bytes: der}, keyFile: {Type: "EC PRIVATE KEY", Bytes: secret},
	} {
		if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return certFile, keyFile
}

// A certificate that would make every client a user is not shown to the cluster.
func TestCommonName(t *testing.T) {
	named, namedKey := certificate(t, "root")
	if _, err := (&cluster{cert: named, key: namedKey}).tls(new(tlsconfig.Set)); err == nil || !strings.Contains(err.Error(), "cert has non empty Common Name") {
		t.Errorf("a certificate with a name: %v", err)
	}
	cert, key := certificate(t, "")
	if cfg, err := (&cluster{cert: cert, key: key}).tls(new(tlsconfig.Set)); err != nil || cfg == nil {
		t.Errorf("one without: %v", err)
	}
}

// The whole program under TLS: gRPC and HTTP, in both versions, share the address; the proxy finds itself healthy.
func TestRunWithTLS(t *testing.T) {
	cert, key := certificate(t, "")
	address, err := ports.Free()
	if err != nil {
		t.Fatal(err)
	}
	o := &options{settings: settings{advertise: address, requestMax: 1 << 20, streamsMax: 100}}
	o.clients = clients{listen: address, monitor: "https://127.0.0.1:0", cert: cert, key: key, ca: cert}
	o.discovery = subprogram.Discovery{List: []string{startMember(t)}}
	o.cluster.answerMax = 1 << 30
	told := false
	err = o.run(subprogram.Session{Log: zap.NewNop(), Wait: func(context.Context) {
		pair, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			t.Fatal(err)
		}
		authorities := x509.NewCertPool()
		authorities.AddCert(pair.Leaf)
		secure := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: authorities}
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{"https://" + address}, TLS: secure, Logger: zap.NewNop()})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		put(t, c, "a", "1")
		both := secure.Clone()
		both.NextProtos = []string{"http/1.1"} // beside h2: it is served by net/http
		patchy, err := clientv3.New(clientv3.Config{Endpoints: []string{"https://" + address}, TLS: both, Logger: zap.NewNop()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { patchy.Close() })
		events := patchy.Watch(t.Context(), "a", clientv3.WithRev(1)) // open when the proxy stops
		if r := <-events; len(r.Events) != 1 {
			t.Errorf("%v, want an event", r)
		}
		for _, http2 := range []bool{false, true} {
			transport := &http.Transport{TLSClientConfig: secure.Clone(), ForceAttemptHTTP2: http2}
			r, err := (&http.Client{Transport: transport}).Get("https://" + address + "/proxy/health")
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(r.Body)
			r.Body.Close()
			transport.CloseIdleConnections()
			if err != nil || string(body) != `{"health":"true","reason":""}` || (r.ProtoMajor == 2) != http2 {
				t.Errorf("%s: %s, %v", r.Proto, body, err)
			}
		}
	}}, Host{Ready: func(*zap.Logger) { told = true }})
	if err != nil || !told {
		t.Errorf("error %v, init system told: %v", err, told)
	}
}
