// Package sockets is how members and the proxy open connections and listeners. A simulation supplies its own Network.
package sockets

import (
	"context"
	"net"
)

// Network opens sockets with the given options.
type Network interface {
	Dial(ctx context.Context, options *net.Dialer, network, address string) (net.Conn, error)
	Listen(ctx context.Context, options *net.ListenConfig, network, address string) (net.Listener, error)
}

// OrSystem returns n, or the operating system's network if n is nil.
func OrSystem(n Network) Network {
	if n == nil {
		return system{}
	}
	return n
}

type system struct{}

func (system) Dial(ctx context.Context, options *net.Dialer, network, address string) (net.Conn, error) {
	return options.DialContext(ctx, network, address)
}

func (system) Listen(ctx context.Context, options *net.ListenConfig, network, address string) (net.Listener, error) {
	return options.Listen(ctx, network, address)
}
