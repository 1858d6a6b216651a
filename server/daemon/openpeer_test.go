package daemon

import (
	"testing"

	"sluice/server/config"
)

func TestPeerURLIsOpenUnlessLocalOrVerified(t *testing.T) {
	for _, test := range []struct {
		url, ca string
		open    bool
	}{
		{"http://localhost:2380", "", false},
		{"http://[::1]:2380", "", false},
		{"https://0.0.0.0:2380", "ca.pem", false},
		{"https://0.0.0.0:2380", "", true},
		{"http://10.0.0.1:2380", "ca.pem", true},
	} {
		urls, err := config.ParseURLs([]string{test.url})
		must(t, err)
		c := &config.Config{ListenPeerURLs: urls, PeerTLS: config.TLS{TrustedCAFile: test.ca}}
		if hasOpenPeerURL(c) != test.open {
			t.Errorf("%s with the CA file %q: want open = %t", test.url, test.ca, test.open)
		}
	}
}
