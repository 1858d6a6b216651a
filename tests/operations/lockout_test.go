//go:build integration || long

package operations

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/internal/condition"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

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

// Only two members learn of the revocation, so they must close the connections in both directions.
func TestRevokedPeerIsCutOff(t *testing.T) {
	t.Parallel()
	ca := pki.NewCA(t, "ca")
	revoked := ca.Issue(t, "member")
	files, stale := newSecrets(t, byRename, ca, ca.Issue(t, "member")), newSecrets(t, byRename, ca, revoked)
	files.write("crl", ca.Revoke(t))
	c := secureCluster(t, ca.Issue(t, "app").TLS(ca), files, files, stale)
	for _, d := range c.Members[:2] {
		d.Extra = append(d.Extra, "--peer-crl-file="+files.path("crl"))
	}
	check(t, c.Start(t.Context()))
	makeLeader(t, "", c, c.Members[0])
	writer, reader := connect(t, "", c.Members[0]), connect(t, "", c.Members[2])

	files.write("crl", ca.Revoke(t, revoked))
	eventually(t, func(ctx context.Context) error {
		status, err := reader.Status(ctx, c.Members[2].Client)
		if err == nil && status.Leader != 0 {
			return errors.New("the revoked member still hears its leader")
		}
		return err
	})
	check(t, errOf(writer.Put(bounded(t), "later", "v")))
	got, err := reader.Get(bounded(t), "later", clientv3.WithSerializable())
	if err != nil || got.Count != 0 {
		t.Errorf("the revoked member has %v, %v", got, err)
	}
}
