//go:build integration || long

package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

// startNginx returns the address of a reverse proxy that sends one of nginx's variables as the Host header.
func startNginx(t *testing.T, host string, members []*process.Daemon) string {
	t.Helper()
	template, err := os.ReadFile("testdata/nginx-proxy.conf")
	testkit.Check(t, err)
	dir, address := t.TempDir(), need.Address(t)
	servers := "server " + strings.Join(addresses(members...), "; server ") + ";"
	config := strings.NewReplacer("LISTEN", address, "SERVERS", servers, "HOST", "$"+host).Replace(string(template))
	file := filepath.Join(dir, "nginx.conf")
	testkit.Check(t, os.WriteFile(file, []byte(config), 0o600))
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), needCached(t, "nginx/usr/sbin/nginx"),
		"-e", "stderr", "-p", dir, "-c", file)
	nginx := startProgram(t, "nginx", cmd, nil)
	wait.Until(t, func(context.Context) error {
		nginx.mustRun(t)
		return dial(address)
	})
	return address
}

// The subtests are named HOST/CLIENT. proxy_host, nginx's default, names the upstream, and host lacks the port.
func TestJSONClientsWorkBehindNginx(t *testing.T) {
	inJSON := slices.DeleteFunc(slices.Clone(clients), func(c client) bool { return c.supports(grpcProxy) })
	for _, host := range []string{"proxy_host", "host"} {
		if !longtest.Includes(host, "proxy_host") {
			continue
		}
		t.Run(host, func(t *testing.T) {
			t.Parallel()
			members := states[0].start(t, inJSON...).Members
			for _, c := range inJSON {
				if !longtest.Includes(c.name, "websocket") {
					continue
				}
				t.Run(c.name, func(t *testing.T) { workBehindNginx(t, c, host, members) })
			}
		})
	}
}

func workBehindNginx(t *testing.T, c client, host string, members []*process.Daemon) {
	admin := connect(t, access{endpoints: addresses(members...)})
	running := c.start(t, access{endpoints: []string{startNginx(t, host, members)}, proxy: "nginx"})
	if patroni, ok := running.(solePatroni); ok {
		patroni.editor = admin // the test's own client needs gRPC
		running = patroni
	}
	running.work(t)
	if c.supports(haproxyHTTP) { // nginx splits large chunks too
		running.receiveLarge(t, admin)
	}
	running.work(t)
	running.wantHeld(t, admin)
}
