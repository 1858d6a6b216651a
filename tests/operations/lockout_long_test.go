//go:build long

package operations

import (
	"errors"
	"testing"

	"google.golang.org/grpc/connectivity"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/pki"
)

func TestRevokedCertificateLosesItsOpenConnections(t *testing.T) {
	t.Parallel()
	ca := pki.NewCA(t, "ca")
	good, revoked := ca.Issue(t, "good"), ca.Issue(t, "revoked")
	files := newSecrets(t, byRename, ca, ca.Issue(t, "member"))
	files.write("crl", ca.Revoke(t))
	d := testkit.Member(t, testkit.Sluice(t), append(files.flags("--"), "--client-crl-file="+files.path("crl"))...)
	d.Client, d.TLS = https(d.Client), good.TLS(ca)
	testkit.Start(t, d)
	kept, lost := connect(t, "", d), connect(t, "", &process.Daemon{Client: d.Client, TLS: revoked.TLS(ca)})
	check(t, errors.Join(errOf(kept.Get(bounded(t), "k")), errOf(lost.Get(bounded(t), "k"))))

	files.write("crl", ca.Revoke(t, revoked))
	if !lost.ActiveConnection().WaitForStateChange(bounded(t), connectivity.Ready) {
		t.Fatal("the revoked certificate keeps its connection")
	}
	state := kept.ActiveConnection().GetState()
	if state != connectivity.Ready {
		t.Errorf("the other client's connection is %s", state)
	}
}
