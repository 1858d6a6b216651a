//go:build long

package operations

import (
	"context"
	"encoding/pem"
	"errors"
	"net/http"
	"strings"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

func TestRevocationListInPEMAppliesToClientsAndPeers(t *testing.T) {
	t.Parallel()
	ca := pki.NewCA(t, "ca")
	own, good, revoked := ca.Issue(t, "member"), ca.Issue(t, "good"), ca.Issue(t, "revoked")
	files := newSecrets(t, inPlace, ca, own)
	files.write("crl", ca.Revoke(t))
	d := testkit.Member(t, testkit.Sluice(t), append(files.flags("--"), files.flags("--peer-")...)...)
	d.Extra = append(d.Extra, "--client-crl-file="+files.path("crl"), "--peer-crl-file="+files.path("crl"))
	d.Client, d.Peer, d.TLS = https(d.Client), https(d.Peer), good.TLS(ca)
	testkit.Start(t, d)
	get := func(ctx context.Context, id *pki.Identity, url string) error {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/version", http.NoBody)
		check(t, err)
		response, err := (&http.Transport{TLSClientConfig: id.TLS(ca), DisableKeepAlives: true}).RoundTrip(r)
		if err != nil {
			return err
		}
		return response.Body.Close()
	}
	onlyGoodIsAdmitted := func() {
		for _, url := range []string{d.Client, d.Peer} {
			eventually(t, func(ctx context.Context) error {
				if get(ctx, revoked, url) == nil {
					return errors.New("the revoked certificate is admitted at " + url)
				}
				return get(ctx, good, url)
			})
		}
		check(t, errOf(connect(t, "", d).Put(bounded(t), "k", "v")))
	}

	files.write("crl", pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: ca.Revoke(t, revoked)}))
	onlyGoodIsAdmitted()
	check(t, d.Stop())
	terminal{t, nil}.run(0, "--check-config --client-crl-file="+files.path("crl"))
	testkit.Start(t, d)
	onlyGoodIsAdmitted()
}

func TestCommandsNameAPortThatServesOnlyGRPC(t *testing.T) {
	t.Parallel()
	const onlyGRPC = "this port serves only gRPC"
	bare := terminal{t, []string{"ETCDCTL_DIAL_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=1m"}}
	plain := testkit.Member(t, testkit.Sluice(t))
	plain.Pages = "http://" + need.Address(t)
	plain.Extra = append(plain.Extra, "--listen-client-http-urls="+plain.Pages)
	testkit.Start(t, plain)
	bare.run(1, "status --endpoints "+plain.Client, onlyGRPC)

	ca := pki.NewCA(t, "ca")
	own := ca.Issue(t, "member")
	files := newSecrets(t, inPlace, ca, own)
	d := testkit.Member(t, testkit.Sluice(t), files.flags("--")...)
	d.Client, d.Pages, d.TLS = https(d.Client), "https://"+need.Address(t), own.TLS(ca)
	d.Extra = append(d.Extra, "--listen-client-http-urls="+d.Pages)
	testkit.Start(t, d)
	trusting := bare.with("ETCDCTL_CACERT=" + files.path("ca"))
	secure := trusting.with("ETCDCTL_CERT="+files.path("cert"), "ETCDCTL_KEY="+files.path("key"))
	secure.run(1, "status --endpoints "+d.Client, onlyGRPC)
	trusting.run(1, "status --endpoints "+d.Client, "needs a client certificate")
	bare.run(1, "status --endpoints "+strings.Replace(d.Client, "https", "http", 1), "this port expects TLS")
}
