//go:build long

package operations

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

func TestDeniedWritesNeitherUseNorRevealAPrefixsRule(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t, "--bcrypt-cost=4",
		"--admission-shares=prefix=k:bytes-per-second=1KiB,bytes-max=512KiB")
	enableAuth(t, d)
	check(t, errOf(connect(t, "root", d).UserAdd(bounded(t), "other", password)))
	large := strings.Repeat("v", 256<<10)
	wantDenied := func() {
		t.Helper()
		for user, want := range map[string]error{"": rpctypes.ErrUserEmpty, "other": rpctypes.ErrPermissionDenied} {
			c, put := connect(t, user, d), clientv3.OpPut("k", large)
			for _, op := range []clientv3.Op{put, clientv3.OpDelete("k" + large), clientv3.OpTxn(nil, nil, []clientv3.Op{put})} {
				if _, err := c.Do(bounded(t), op); !errors.Is(err, want) {
					t.Errorf("user %q: %v, want %v", user, err, want)
				}
			}
		}
	}
	wantDenied()
	owner := connect(t, "app", d)
	_, err := owner.Txn(bounded(t)).Then(clientv3.OpPut("k", large), clientv3.OpPut("z", "")).Commit()
	if !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Errorf("a transaction with another's key: %v", err)
	}
	check(t, errOf(owner.Put(bounded(t), "k", large))) // uses up four minutes
	if _, err := owner.Put(bounded(t), "k", "v"); !errors.Is(err, rpctypes.ErrTooManyRequests) {
		t.Errorf("the rule does not hold for its owner: %v", err)
	}
	wantDenied()
}

func TestAdminAcceptsAPasswordOnlyWhereALoginWould(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t, "--bcrypt-cost=4")
	enableAuth(t, d)
	check(t, errOf(connect(t, "root", d).UserGrantRole(bounded(t), "app", "root")))
	s := terminal{t, []string{"ETCDCTL_COMMAND_TIMEOUT=1m", "ETCDCTL_USER=app:" + password}}.
		with("ETCDCTL_ENDPOINTS=" + d.Client)
	s.run(0, "tune mailbox-watch=7", "by app from 127.0.0.1")

	public, _, err := ed25519.GenerateKey(nil)
	check(t, err)
	der, err := x509.MarshalPKIXPublicKey(public)
	check(t, err)
	file := filepath.Join(t.TempDir(), "public.pem")
	check(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), 0o600))
	for tokens, refusal := range map[string]string{
		"": "authentication failed", "jwt,sign-method=EdDSA,pub-key=" + file: "verify-only key",
	} {
		d.Kill()
		d.Extra = append(d.Extra, "--auth-token="+tokens)
		check(t, d.Start(t.Context()))
		s.run(1, "usage", refusal)
		s.run(1, "tune mailbox-watch=8", refusal)
		wantPage(t, d.Client+"/pipeline.json", nil, http.StatusUnauthorized, "issues no tokens")
	}
}

func TestThePageOnMetricsURLsNeedsRootsCertificateOrIsOff(t *testing.T) {
	t.Parallel()
	ca := pki.NewCA(t, "ca")
	root, app := ca.Issue(t, "root").TLS(ca), ca.Issue(t, "app").TLS(ca)
	d := secureCluster(t, root, newSecrets(t, inPlace, ca, ca.Issue(t, "member"))).Members[0]
	plain, secure := "http://"+need.Address(t), "https://"+need.Address(t)
	d.Extra = append(d.Extra, "--listen-metrics-urls="+plain+","+secure)
	startDaemon(t, d)
	enableAuth(t, d)
	wantPage(t, secure+"/pipeline.json", root, http.StatusOK, "")
	wantPage(t, secure+"/pipeline.json", app, http.StatusUnauthorized, "on a client URL")
	wantPage(t, plain+"/pipeline.json", nil, http.StatusUnauthorized, "on a client URL")
	wantPage(t, d.Client+"/pipeline.json", app, http.StatusUnauthorized, "client certificate")

	d.Kill()
	d.Extra = append(d.Extra, "--metrics-page=false")
	check(t, d.Start(t.Context()))
	for _, path := range []string{"/pipeline", "/pipeline.json", "/pipeline/runbooks"} {
		wantPage(t, secure+path, root, http.StatusNotFound, "")
		wantPage(t, d.Client+path, root, http.StatusOK, "")
	}
	wantPage(t, plain+"/metrics", nil, http.StatusOK, "")
}
