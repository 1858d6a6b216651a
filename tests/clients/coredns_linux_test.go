//go:build integration || long

package clients

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

// dnsHost is not 127.0.0.1, where a UDP socket reserves each test port. CoreDNS needs its port for UDP too.
const dnsHost = "127.0.0.2"

// corefile takes a port, a host, the endpoints, and a line with credentials. The name a.b. has the key
// /coredns/b/a.
//
// The endpoints have no scheme. This release's etcd client copies them into the :authority header, where HAProxy's HTTP
// mode would take a slash for the start of the path.
const corefile = `.:%s {
  bind %s
  errors
  etcd {
    path /coredns
    endpoint %s
    %s
  }
}
`

// coreDNS answers queries from the cluster's keys. It only reads, so the test registers records as a service would.
type coreDNS struct {
	access    access
	resolver  *net.Resolver
	registrar *clientv3.Client
	lease     clientv3.LeaseID // of the record
}

func startCoreDNS(t *testing.T, a access) session {
	credentials := ""
	if a.password != "" {
		credentials = "credentials " + appUser + " " + a.password
	}
	file, port := filepath.Join(t.TempDir(), "Corefile"), need.Port(t)
	config := fmt.Appendf(nil, corefile, port, dnsHost, strings.Join(a.endpoints, " "), credentials)
	testkit.Check(t, os.WriteFile(file, config, 0o600))
	server := startProgram(t, "coredns", exec.Command(needCached(t, "coredns/bin/coredns"), "-conf", file), nil)
	address := net.JoinHostPort(dnsHost, port)
	patiently.Until(t, func(context.Context) error {
		server.mustRun(t)
		return dial(address)
	})

	c := &coreDNS{access: a, registrar: connect(t, a)}
	c.resolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}}
	lease, err := c.registrar.Grant(wait.Context(t), 600)
	testkit.Check(t, err)
	c.lease = lease.ID
	return c
}

func (c *coreDNS) lookUp(t *testing.T, name string) (hosts []string) {
	t.Helper()
	c.access.must(t, func(ctx context.Context) error {
		ips, err := c.resolver.LookupIP(ctx, "ip4", name)
		for _, ip := range ips {
			hosts = append(hosts, ip.String())
		}
		return err
	})
	return hosts
}

// work changes a record several times. The next query must have each change.
func (c *coreDNS) work(t *testing.T) {
	t.Helper()
	for i := range 4 {
		host := fmt.Sprint("127.0.0.", i+1)
		c.access.must(t, func(ctx context.Context) error {
			_, err := c.registrar.Put(ctx, "/coredns/test/service", fmt.Sprintf(`{"host": %q}`, host),
				clientv3.WithLease(c.lease))
			return err
		})
		if hosts := c.lookUp(t, "service.test."); !slices.Equal(hosts, []string{host}) {
			t.Fatalf("CoreDNS has returned %v, want %s", hosts, host)
		}
	}
}

// largeDNSItem is a record with an address of its own, and with a field that CoreDNS ignores.
func largeDNSItem(i int) (key, value string) {
	const record = `{"host": "127.1.%d.%d", "padding": %q}`
	return fmt.Sprint(i), fmt.Sprintf(record, i/256, i%256, strings.Repeat("v", largeItemBytes))
}

func (c *coreDNS) receiveLarge(t *testing.T, _ *clientv3.Client) {
	t.Helper()
	if hosts := distinct(c.lookUp(t, "large.")); len(hosts) != largeKeys {
		t.Fatalf("CoreDNS has returned %d addresses, want %d", len(hosts), largeKeys)
	}
}

func (c *coreDNS) wantHeld(t *testing.T, admin *clientv3.Client) {
	t.Helper()
	wantLeased(t, admin, "/coredns/test/service")
}
