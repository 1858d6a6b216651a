//go:build integration || long

package operations

import (
	"net/http"
	"testing"

	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

func TestPlainMetricsURLDoesNotBypassClientCertificates(t *testing.T) {
	t.Parallel()
	ca := pki.NewCA(t, "ca")
	app := ca.Issue(t, "app").TLS(ca)
	d := secureCluster(t, app, newSecrets(t, inPlace, ca, ca.Issue(t, "member"))).Members[0]
	plain, secure := "http://"+need.Address(t), "https://"+need.Address(t)
	d.Extra = append(d.Extra, "--listen-metrics-urls="+plain+","+secure)
	startDaemon(t, d)
	for _, path := range []string{"/pipeline.json", "/pipeline/top", "/pipeline/incidents?since=1h"} {
		wantPage(t, plain+path, nil, http.StatusForbidden, "")
		wantPage(t, secure+path, app, http.StatusOK, "")
	}
	wantPage(t, plain+"/metrics", nil, http.StatusOK, "")

	d.Kill()
	d.Extra = append(d.Extra, "--metrics-page=true")
	check(t, d.Start(t.Context()))
	wantPage(t, plain+"/pipeline.json", nil, http.StatusOK, "")
}
