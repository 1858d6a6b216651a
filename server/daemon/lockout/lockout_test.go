package lockout

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/server/conn/clientconn"
	"sluice/server/conn/tlsconfig"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/wait"
)

var errDistrusted = &net.OpError{Op: "remote error", Err: errors.New("tls: bad certificate")}

// member is a Check whose files a test replaces.
type member struct {
	*Check
	t     *testing.T
	files tlsconfig.Loaded
}

func start(t *testing.T, files tlsconfig.Loaded, hosts ...string) *member {
	m := &member{t: t, files: files}
	m.Check = New(Config{
		CertFile: "cert.pem", CAFile: "ca.pem", Hosts: hosts, Registry: prometheus.NewRegistry(),
		InForce: func() tlsconfig.Loaded { return m.files },
	})
	return m
}

func (m *member) connect(err error) *clientconn.Conn {
	raw, _ := net.Pipe()
	conn := clientconn.New(raw, nil)
	m.Handshake(conn, err)
	return conn
}

func (m *member) want(text string) {
	m.t.Helper()
	found := m.Conditions()
	if text == "" && len(found) > 0 || text != "" && (len(found) != 1 || !strings.Contains(found[0].Text, text)) {
		m.t.Errorf("the findings are %v, want %q", found, text)
	}
}

func chainFrom(t *testing.T, ca *pki.Identity) []*x509.Certificate {
	id := ca.Issue(t, "member")
	pair, err := tls.X509KeyPair(id.CertPEM, id.KeyPEM)
	if err != nil {
		t.Fatal(err)
	}
	return []*x509.Certificate{pair.Leaf}
}

func poolOf(cas ...*pki.Identity) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, ca := range cas {
		pool.AppendCertsFromPEM(ca.CertPEM)
	}
	return pool
}

func TestCertificateThatLosesAnAdvertisedHostIsReported(t *testing.T) {
	files := func(name string) tlsconfig.Loaded {
		return tlsconfig.Loaded{Chain: []*x509.Certificate{{DNSNames: []string{name}}}}
	}
	m := start(t, files("m1.example"), "proxy.example", "m1.example")
	for _, step := range []struct{ name, finding string }{
		{"m1.example", ""}, {"m0.example", "host m1.example"}, {"m2.example", "host m1.example"}, {"*.example", ""},
	} {
		m.files = files(step.name)
		m.connect(nil) // by a client that uses another name
		m.want(step.finding)
	}
}

func TestFindingLastsWhileAnyClientFails(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := start(t, tlsconfig.Loaded{Chain: chainFrom(t, pki.NewCA(t, "old"))})
		m.files.Chain = chainFrom(t, pki.NewCA(t, "new"))
		m.connect(errDistrusted)
		wait.Advance(time.Hour)
		m.want("No new client has connected")
		for range 3 {
			m.connect(errDistrusted)
			m.connect(nil)
			wait.Advance(pauseMax)
			m.want("Some clients cannot connect")
		}
		wait.Advance(time.Second)
		m.want("")
	})
}

func TestRepeatedFailuresAreReportedWithoutAReload(t *testing.T) {
	for name, test := range map[string]struct {
		err     error
		finding string
	}{
		"client with another CA": {errDistrusted, "keep failing"},
		"unknown client":         {&tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}, "keep failing"},
		"revoked client":         {errors.New("transport: certificate serial 01 revoked"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				ca := pki.NewCA(t, "ca")
				m := start(t, tlsconfig.Loaded{Chain: chainFrom(t, ca), CAs: poolOf(ca)})
				for range seriesMin / time.Second {
					m.connect(test.err)
					m.want("")
					wait.Advance(time.Second)
				}
				m.connect(test.err)
				m.connect(nil)
				m.want(test.finding)
				wait.Advance(pauseMax + time.Second)
				m.want("")
			})
		})
	}
}

func TestRotationReportsOnlyTheConnectionsFromBeforeIt(t *testing.T) {
	old, next := pki.NewCA(t, "old"), pki.NewCA(t, "new")
	m := start(t, tlsconfig.Loaded{Chain: chainFrom(t, old), CAs: poolOf(old)})
	first, second := m.connect(nil), m.connect(nil)
	m.files.CAs = poolOf(old, next)
	m.connect(nil) // a restarted client
	m.want("")
	m.files.Chain = chainFrom(t, next)
	m.want("that CA: 2.")
	m.files.CAs = poolOf(next)
	_ = first.Close()
	m.want("that CA: 1.")
	_ = second.Close()
	m.want("")
}
