package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/tests/testkit/pki"
)

func TestABundleIsJudgedByTheCAsInUse(t *testing.T) {
	now := time.Now()
	newCA := func(name string, left time.Duration) *pki.Identity {
		return pki.NewIdentity(t, nil, name, now.Add(-time.Hour), now.Add(left))
	}
	retired, old, clients := newCA("retired", -time.Minute), newCA("old", time.Hour), newCA("clients", 2*time.Hour)
	current, next := newCA("current", 3*time.Hour), newCA("next", 4*time.Hour)
	o := newFiles(t, old, old.Issue(t, "member"))
	write(t, o.TrustedCAFile, slices.Concat(retired.CertPEM, old.CertPEM, clients.CertPEM, current.CertPEM, next.CertPEM))
	var s Set
	server, err := s.Server(o)
	check(t, err)
	connect := func(ca *pki.Identity) {
		chain := []*x509.Certificate{ca.Issue(t, "client").Leaf, ca.Leaf}
		check(t, server.VerifyConnection(tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{chain}}))
	}
	want := func(ca *pki.Identity, why string) {
		t.Helper()
		s.poll(now)
		got := s.States()[0]
		if !got.Until.Equal(ca.Leaf.NotAfter) || !strings.Contains(got.Subject, ca.Leaf.Subject.CommonName) {
			t.Errorf("%s, but the bundle has the state %+v", why, got)
		}
	}
	connect(old)
	want(old, "the member's certificate is from the old CA")
	writePair(t, o, current.Issue(t, "member"))
	want(current, "the member has moved to the current CA")
	connect(clients)
	connect(current)
	want(clients, "a client has a CA of its own")
	connect(old)
	want(old, "a client still uses the old CA")
	connect(retired)
	want(retired, "the last client's CA has expired")
	connect(current)
	want(old, "clients have moved on from the expired CA")
	writePair(t, o, newCA("unrelated", time.Hour).Issue(t, "member"))
	s.uses = nil
	want(next, "no CA is known to be in use")
}
