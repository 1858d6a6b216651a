//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/connectivity"

	"sluice/bench/process"
	"sluice/internal/condition"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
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

func TestClientThatKeepsTheOldCAIsReported(t *testing.T) {
	t.Parallel()
	oldCA, newCA := pki.NewCA(t, "old"), pki.NewCA(t, "new")
	files := newSecrets(t, byRename, oldCA, oldCA.Issue(t, "member"))
	d := testkit.Member(t, testkit.Sluice(t), files.flags("--")...)
	address := "https://" + need.Address(t)
	d.Extra = append(d.Extra, "--listen-client-urls="+d.Client+","+address)
	testkit.Start(t, d)
	app := connect(t, "", &process.Daemon{Client: address, TLS: oldCA.Issue(t, "app").TLS(oldCA)})
	check(t, errOf(app.Put(bounded(t), "k", "v")))
	wantFinding := func(text string) {
		t.Helper()
		eventually(t, func(ctx context.Context) error {
			_, _, err := fetch(ctx, address+"/version", newCA.Issue(t, "operator").TLS(newCA))
			got := findingsOfKinds(clusterStatus(t, d), condition.Lockout)
			if !strings.Contains(got, text) {
				return fmt.Errorf("the findings are %q, want %q", got, text)
			}
			return err
		})
		_, page, err := fetch(bounded(t), d.Client+"/metrics", nil)
		check(t, err)
		if !strings.Contains(page, `sluice_condition{kind="lockout",runbook="new-clients-cannot-connect"} 1`) {
			t.Error("the metric of the alert SluiceClientsLockedOut is missing")
		}
	}

	files.trust(oldCA, newCA)
	files.present(newCA.Issue(t, "member"))
	files.trust(newCA)
	wantFinding("from before it trusted that CA: 1.")

	check(t, d.Stop())
	testkit.Start(t, d)
	go app.Watch(t.Context(), "k") // keeps the client dialling
	wantFinding("keep failing to connect")
}
