//go:build integration || long

package tlsconfig

import (
	"testing"
	"time"

	"sluice/tests/testkit/pki"
)

func TestCertificateIsUsedOnceItBecomesValid(t *testing.T) {
	t.Parallel()
	ca, set := pki.NewCA(t, "ca"), new(Set)
	o := newFiles(t, ca, ca.Issue(t, "old"))
	cfg, err := set.Server(o)
	check(t, err)
	next := pki.NewIdentity(t, ca, "next", time.Now().Add(2*time.Second), time.Now().Add(time.Hour))
	writePair(t, o, next)
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		set.poll(time.Now())
		cert, err := cfg.GetCertificate(nil)
		check(t, err)
		if cert.Leaf.Equal(next.Leaf) {
			if time.Now().Before(next.Leaf.NotBefore) {
				t.Error("the certificate was used before it was valid")
			}
			return
		}
	}
	t.Error("the certificate was never used")
}
