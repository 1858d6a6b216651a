//go:build integration || long

package operations

import (
	"context"
	"errors"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit/pki"
)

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
