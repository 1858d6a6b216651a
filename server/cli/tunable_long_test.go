//go:build long

package cli

import (
	"io"
	"net"
	"testing"
	"time"
)

func TestRaftReadTimeoutReachesThePeerListener(t *testing.T) {
	const timeout = 7 * time.Second
	p := launch(t, t.TempDir(), nil, "http", "--raft-read-timeout="+timeout.String())
	address := p.await("serving peer traffic")["address"].(string)
	start := time.Now()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(start.Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(conn); err != nil || time.Since(start) < timeout {
		t.Errorf("an idle connection ended after %v with error %v, want at least %v", time.Since(start), err, timeout)
	}
}
