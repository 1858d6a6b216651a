//go:build integration || long

package conformance

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// Connections to any port can exceed the descriptor limit. The member must still write snapshots and serve the clients
// that it has, and accept new ones once the others leave.
func TestIdleConnectionsLeaveDescriptorsForStorage(t *testing.T) {
	t.Parallel()
	d := testkit.Member(t, testkit.Sluice(t), "--snapshot-count=10")
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	d.Under = []string{"sh", "-c", `ulimit -n 256 && exec "$@"`, "sh"}
	if err := d.Start(ctx); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Kill)
	put := func(n int, between func()) {
		client, err := d.Connect()
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = client.Close() }()
		for i := range n {
			if _, err := client.Put(ctx, fmt.Sprint("k", i), "v"); err != nil {
				t.Fatalf("put %d: %v\n%s", i, err, d.Log())
			}
			if i == 0 {
				between()
			}
		}
	}

	const request = "GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n"
	for _, address := range []string{d.Client, d.Peer} { // connections between two requests give way
		last := idleConnections(t, address, request, 300)[299]
		testkit.Check(t, last.SetDeadline(time.Now().Add(20*time.Second)))
		if _, err := last.Read(make([]byte, 1)); err != nil {
			t.Errorf("a request to %s behind leaked connections: %v", address, err)
		}
	}
	var idle []net.Conn
	put(50, func() {
		idle = append(idleConnections(t, d.Client, request[:8], 300), idleConnections(t, d.Peer, request[:8], 300)...)
		patiently.Log(t, d, "connection limit reached", 1)
	})
	for _, c := range idle {
		_ = c.Close()
	}
	put(1, func() {})
	series, err := d.Scrape(ctx)
	if err != nil || series[`sluice_connections_delayed_total{listener="client"}`] == 0 {
		t.Errorf("no delayed connection was counted: %v", err)
	}
}

func idleConnections(t *testing.T, address, sent string, n int) (conns []net.Conn) {
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	for range n {
		c, err := net.DialTimeout("tcp", u.Host, 10*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		if _, err := io.WriteString(c, sent); err != nil {
			t.Fatal(err)
		}
		conns = append(conns, c)
	}
	return conns
}
