//go:build integration || long

package cli

import (
	"testing"

	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

func TestRespelledConfigurationGivesEtcdsIdentity(t *testing.T) {
	t.Parallel()
	etcd := need.Oracle(t).Etcd
	cases := [][]string{
		{"--initial-advertise-peer-urls=http://[::1]:PORT", "--initial-cluster=m=http://[0:0:0:0:0:0:0:0001]:PORT"},
		{"--initial-cluster=m= HTTP://127.0.0.1:0PORT\r", "--log-outputs=stderr,file://DIR/a.log"},
		{"--initial-cluster=m=http://[::ffff:127.0.0.1]:PORT,", "--initial-cluster-token="},
		{"--name=", "--initial-cluster==http://127.0.0.1:PORT", "--log-level=dpanic"},
		{"--enable-log-rotation", "--log-outputs=stderr,stdout", "--v2-deprecation=write-only,gone"},
		{"--initial-cluster=m=http://user:password@127.0.0.1:PORT", "--auth-token=", "--log-level="},
	}
	for _, args := range cases[:longtest.Pick(2, len(cases))] {
		m := newSoleMember(t)
		want, got := m.run(etcd, t.TempDir(), args...), m.run("", t.TempDir(), args...)
		if got != want || want == "" {
			t.Errorf("%q: Sluice is %q, etcd %q", args, got, want)
		}
	}
}
