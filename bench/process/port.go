package process

import (
	"net"
	"testing"

	"sluice/internal/ports"
)

// NeedAddress returns a free loopback address, as host:port, for a program that the test starts later. No other test
// gets the same port, even in another package, until the test binary exits.
func NeedAddress(t testing.TB) string {
	t.Helper()
	address, err := ports.Free()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// NeedPort is like NeedAddress, but returns only the port.
func NeedPort(t testing.TB) string {
	t.Helper()
	_, port, err := net.SplitHostPort(NeedAddress(t))
	if err != nil {
		t.Fatal(err)
	}
	return port
}
