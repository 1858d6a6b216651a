// Package network connects network namespaces through a router in this process, which counts, drops and delays
// packets. The servers' own TCP stacks therefore react to a fault as they do on a real network. The namespaces have no
// route to anything else, so every network uses the same addresses.
package network

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"sync"
	"time"
)

// Host identifies a namespace. Members are numbered from 1.
type Host byte

// Clients is the host of all clients. Only Unplug affects its traffic.
const Clients Host = 0

// AllMembers stands for every member in Shape.
const AllMembers Host = 255

const (
	packetBytesMax    = 1500
	delayedPacketsMax = 4096 // from one host to another
)

func (h Host) ip() net.IP { return net.IPv4(192, 0, 2, byte(h)+1).To4() }

// URL returns the URL of a port on the host.
func (h Host) URL(port int) string { return fmt.Sprintf("http://%s:%d", h.ip(), port) }

// Network is a host for the clients and one for each member. Its methods are safe for concurrent use.
type Network struct {
	Faults

	hosts   []*namespace
	closed  chan struct{}
	routers sync.WaitGroup
}

// namespace is a network namespace with a TUN device.
type namespace struct{ handle, device *os.File }

type delayedPacket struct {
	data []byte
	due  time.Time
}

// New creates a network. It needs Linux, /dev/net/tun, and root or a user namespace.
func New(members int) (*Network, error) {
	n := &Network{closed: make(chan struct{})}
	for h := range Host(members + 1) {
		host, err := newNamespace(h.ip())
		if err != nil {
			n.Close()
			return nil, fmt.Errorf("create a network namespace with a TUN device: %w", err)
		}
		n.hosts = append(n.hosts, host)
	}
	for h := range n.hosts {
		n.routers.Go(func() { n.route(Host(h)) })
	}
	return n, nil
}

// Close removes the network.
func (n *Network) Close() {
	close(n.closed)
	for _, host := range n.hosts {
		_ = host.device.Close() // neither file buffers anything
		_ = host.handle.Close()
	}
	n.routers.Wait()
}

// Enter returns the start of a command line that runs the rest on a host, in the same process.
func (n *Network) Enter(h Host) []string {
	return []string{"nsenter", fmt.Sprintf("--net=/proc/%d/fd/%d", os.Getpid(), n.hosts[h].handle.Fd())}
}

// Dial opens a TCP connection from the clients' host.
func (n *Network) Dial(ctx context.Context, address string) (conn net.Conn, err error) {
	err = n.hosts[Clients].do(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", address)
		return err
	})
	return conn, err
}

// route forwards the packets that a host sends, until the network is closed.
func (n *Network) route(from Host) {
	queues := make([]chan delayedPacket, len(n.hosts))
	for to := range queues {
		queues[to] = make(chan delayedPacket, delayedPacketsMax)
		n.routers.Go(func() { n.deliverDelayed(Host(to), queues[to]) })
	}
	buffer := make([]byte, packetBytesMax)
	for {
		size, err := n.hosts[from].device.Read(buffer)
		if err != nil {
			return
		}
		packet := buffer[:size]
		to, ok := destination(packet)
		if !ok || int(to) >= len(n.hosts) {
			continue
		}
		now := time.Now()
		delay, ok := n.pass(from, to, size, now)
		switch {
		case !ok:
		case delay == 0:
			n.deliver(to, packet)
		default:
			select {
			case queues[to] <- delayedPacket{bytes.Clone(packet), now.Add(delay)}:
			default: // a full queue drops the packet
			}
		}
	}
}

// destination returns the host that an IPv4 packet is addressed to.
func destination(packet []byte) (Host, bool) {
	const headerBytes, version = 20, 4
	if len(packet) < headerBytes || packet[0]>>4 != version {
		return 0, false
	}
	return Host(packet[headerBytes-1] - 1), true
}

func (n *Network) deliverDelayed(to Host, queue <-chan delayedPacket) {
	for {
		select {
		case <-n.closed:
			return
		case packet := <-queue:
			time.Sleep(time.Until(packet.due))
			n.deliver(to, packet.data)
		}
	}
}

func (n *Network) deliver(to Host, packet []byte) {
	_, _ = n.hosts[to].device.Write(packet) // TCP repeats a lost packet
}
