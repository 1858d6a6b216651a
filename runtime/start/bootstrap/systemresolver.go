package bootstrap

import (
	"context"
	"fmt"
	"net"
	"slices"
)

// SystemResolver is the resolver of this machine.
type SystemResolver struct{}

// Resolve implements Resolver. IPv4 addresses come first.
func (SystemResolver) Resolve(ctx context.Context, hostPort string) (string, error) {
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return "", err
	}
	number, err := net.DefaultResolver.LookupPort(ctx, "tcp", port)
	if err != nil {
		return "", err
	}
	addresses, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return "", err
	}
	if len(addresses) == 0 {
		return "", fmt.Errorf("look up %s: no address", host)
	}
	first := max(slices.IndexFunc(addresses, func(a net.IPAddr) bool { return a.IP.To4() != nil }), 0)
	return net.JoinHostPort(addresses[first].String(), fmt.Sprint(number)), nil
}
