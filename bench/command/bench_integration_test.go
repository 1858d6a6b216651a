//go:build integration || long

package command_test

import (
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

const defaultPrefix = "/sluice-bench/"

func wantRates(t *testing.T, text string, workloads ...string) {
	t.Helper()
	for _, name := range workloads {
		if !regexp.MustCompile(" " + name + ` [1-9]\d*( [1-9][\d.]*( [µm]?s)?){2} `).MatchString(text) {
			t.Errorf("no throughput and latency for %s in:\n%s", name, text)
		}
	}
}

// secured starts a member that requires a client certificate and a password. The user "app" may use only /app/.
func secured(t *testing.T) (d *process.Daemon, info transport.TLSInfo, root *clientv3.Client) {
	t.Helper()
	info, err := transport.SelfCert(zap.NewNop(), t.TempDir(), []string{"127.0.0.1:0"}, 1, x509.ExtKeyUsageClientAuth)
	must(t, err)
	info.TrustedCAFile = info.CertFile
	d, err = process.New(need.Sluice(t), t.TempDir(), "--bcrypt-cost=4",
		"--cert-file="+info.CertFile, "--key-file="+info.KeyFile, "--trusted-ca-file="+info.CertFile)
	must(t, err)
	d.Client = strings.Replace(d.Client, "http:", "https:", 1)
	d.TLS, err = info.ClientConfig()
	must(t, err)
	t.Cleanup(d.Kill)
	must(t, d.Start(t.Context()))
	c, ctx := connect(t, d), t.Context()
	for _, name := range []string{"root", "app"} {
		_, err = c.UserAdd(ctx, name, "secret")
		must(t, err)
		_, err = c.RoleAdd(ctx, name)
		must(t, err)
		_, err = c.UserGrantRole(ctx, name, name)
		must(t, err)
	}
	_, err = c.RoleGrantPermission(ctx, "app", "/app/", "/app0", clientv3.PermissionType(clientv3.PermReadWrite))
	must(t, err)
	_, err = c.AuthEnable(ctx)
	must(t, err)
	root, err = clientv3.New(clientv3.Config{
		Endpoints: []string{d.Client}, TLS: d.TLS, Username: "root", Password: "secret", Logger: zap.NewNop(),
	})
	must(t, err)
	t.Cleanup(func() { must(t, root.Close()) })
	return d, info, root
}

func TestMistakesAreExplained(t *testing.T) {
	t.Parallel()
	closed := fmt.Sprint("127.0.0.1:", freePort(t))
	for args, want := range map[string]string{
		"bench measure":                           `unknown command "measure"`,
		"bench --workload dance":                  "choose from put, get",
		"bench --clients 0":                       "at least 1",
		"bench --user root:secret":                "--user requires --endpoints",
		"bench --nothing":                         "not defined",
		"bench --endpoint localhost":              "has no port",
		"bench --endpoints=":                      `invalid endpoint ""`,
		"bench --user root --endpoints " + closed: "both a user and a password",
		"bench --members 3 --endpoints " + closed: "cannot be used with --endpoints",
		"local --members 8":                       "between 1 and 7",
		"local --port 50000":                      "between 1 and 45534",
		"local --jaeger localhost":                "expected HOST:PORT",
		"local --jaeger localhost:16686":          "OTLP port",
		"local --members 0 now":                   `unexpected argument "now"`,
	} {
		wantAll(t, start(t, nil, strings.Fields(args)...).finish(2), want)
	}
	for args, want := range map[string]string{
		"bench --sluice-flags --nope":                                  "member m1 exited (exit status 2): flag provided but not defined",
		"bench --endpoints " + closed:                                  "connection refused",
		"./bench compare --quick":                                      "needs Sluice's source and Go",
		"./bench diagnoses":                                            "needs Sluice's source and Go",
		"bench sweep --vary pre-vote=true,false --endpoints " + closed: "cannot change while a member runs",
	} {
		wantAll(t, start(t, []string{"XDG_CACHE_HOME=" + t.TempDir()}, strings.Fields(args)...).finish(1), want)
	}
}
