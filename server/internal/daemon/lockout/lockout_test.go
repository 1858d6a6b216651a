package lockout

import (
	"crypto/x509"
	"strings"
	"testing"

	"sluice/server/internal/tlsconfig"
)

func TestCertificateThatLosesAnAdvertisedHostIsReported(t *testing.T) {
	names := []string{"m1.example"}
	c := New(Config{
		CertFile: "cert.pem", Hosts: []string{"proxy.example", "m1.example"},
		InForce: func() tlsconfig.Loaded { return tlsconfig.Loaded{Chain: []*x509.Certificate{{DNSNames: names}}} },
	})
	for _, step := range []struct {
		name     string
		reported bool
	}{{"m1.example", false}, {"m0.example", true}, {"m2.example", true}, {"*.example", false}} {
		names = []string{step.name}
		c.Handshake(nil) // by a client that uses another name
		found := c.Conditions()
		if (found != nil) != step.reported || found != nil && !strings.Contains(found[0].Text, "host m1.example") {
			t.Errorf("with %s: %v", step.name, found)
		}
	}
}
