//go:build integration || long

package clients

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

// path is what stands between a client and the members.
type path struct {
	name string
	// start returns the address of a proxy for the members. It is nil for the direct path.
	start func(t *testing.T, members []*process.Daemon) string
}

const (
	direct      = "direct"
	grpcProxy   = "grpc-proxy"
	haproxyTCP  = "haproxy-tcp"
	haproxyHTTP = "haproxy-http"
)

var paths = []path{
	{name: direct},
	{name: grpcProxy, start: startGRPCProxy},
	{name: haproxyTCP, start: func(t *testing.T, members []*process.Daemon) string {
		return startHAProxy(t, haproxyConfig(t, haproxyTCP), members).address
	}},
	{name: haproxyHTTP, start: func(t *testing.T, members []*process.Daemon) string {
		return startHAProxy(t, haproxyConfig(t, haproxyHTTP), members).address
	}},
}

func startGRPCProxy(t *testing.T, members []*process.Daemon) string {
	t.Helper()
	address := need.Address(t)
	proxy := process.Command(testkit.Sluice(t), []string{
		"grpc-proxy", "start", "--endpoints=" + strings.Join(addresses(members...), ","), "--listen-addr=" + address,
		"--advertise-client-url=", "--data-dir=" + t.TempDir(),
	}, "http://"+address)
	proxy.Name = grpcProxy
	testkit.Check(t, proxy.Spawn())
	t.Cleanup(func() {
		proxy.Kill()
		if t.Failed() {
			logMembers(t, proxy)
		}
	})
	wait.Until(t, func(context.Context) error { return dial(address) })
	return address
}

// haproxy is a running load balancer.
type haproxy struct {
	*program
	address string
}

// haproxyConfig returns one of the configurations in testdata, which are those of the manual.
func haproxyConfig(t *testing.T, name string) string {
	t.Helper()
	config, err := os.ReadFile(filepath.Join("testdata", name+".cfg"))
	testkit.Check(t, err)
	return string(config)
}

// startHAProxy returns once HAProxy listens. The configuration takes its addresses from LISTEN, M1, M2 and M3.
func startHAProxy(t *testing.T, config string, members []*process.Daemon) haproxy {
	t.Helper()
	file, address := filepath.Join(t.TempDir(), "haproxy.cfg"), need.Address(t)
	testkit.Check(t, os.WriteFile(file, []byte(config), 0o600))
	// By default, HAProxy sizes its tables for the limit on open files.
	cmd := exec.Command(needCached(t, "haproxy/usr/sbin/haproxy"), "-db", "-n", "200", "-f", file)
	cmd.Env = []string{"LISTEN=" + address}
	for i, member := range addresses(members...) {
		cmd.Env = append(cmd.Env, fmt.Sprintf("M%d=%s", i+1, member))
	}
	h := haproxy{startProgram(t, "haproxy", cmd, nil), address}
	wait.Until(t, func(context.Context) error {
		h.mustRun(t)
		return dial(address)
	})
	return h
}

// dial returns an error unless something listens at address.
func dial(address string) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}
