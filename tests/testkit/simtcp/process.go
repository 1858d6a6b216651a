package simtcp

import (
	"context"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// Process owns listeners and connections on one host. It implements sockets.Network.
type Process struct {
	net  *Network
	host netip.Addr

	pauses int
	dead   bool
}

// Start returns a new process on a host. If the host had lost its power, the connections that its peers still have are
// reset.
func (n *Network) Start(host netip.Addr) *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.off[host] {
		delete(n.off, host)
		for c := range n.conns {
			if c.remote.Addr() == host {
				n.finish(c.in)
			}
		}
		n.changed.wake()
	}
	return &Process{net: n, host: host}
}

// Pause blocks the reads of the process and holds its writes, until resume is called. Its host still accepts
// connections and buffers bytes.
func (p *Process) Pause() (resume func()) {
	change := func(by int) {
		p.net.mu.Lock()
		defer p.net.mu.Unlock()
		p.pauses += by
		p.net.changed.wake()
		for c := range p.net.conns {
			if c.in.sender == p {
				c.in.readable.wake()
			}
		}
	}
	change(1)
	return func() { change(-1) }
}

// awaitResume waits while the process is paused.
func (p *Process) awaitResume() {
	for p.pauses > 0 && !p.dead {
		p.net.changed.wait(&p.net.mu, time.Time{}, nil)
	}
}

// Kill closes the listeners and connections of the process, and fails its further calls. What it has written is still
// delivered.
func (p *Process) Kill() { p.end(false) }

// LosePower is like Kill, but the host falls silent: its peers notice nothing until it starts again.
func (p *Process) LosePower() { p.end(true) }

func (p *Process) end(silently bool) {
	n := p.net
	n.mu.Lock()
	defer n.mu.Unlock()
	p.dead = true
	if silently {
		n.off[p.host] = true
	}
	for c := range n.conns {
		if c.process == p {
			c.close(silently)
		}
	}
	for _, l := range n.listeners {
		if l.process == p {
			l.close()
		}
	}
	n.changed.wake()
}

// Listen listens on an address of the form IP:port.
func (p *Process) Listen(_ context.Context, _ *net.ListenConfig, network, address string) (net.Listener, error) {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	at, err := netip.ParseAddrPort(address)
	switch {
	case err != nil:
	case p.dead:
		err = net.ErrClosed
	case at.Addr() != p.host:
		err = syscall.EADDRNOTAVAIL
	case p.net.listeners[at] != nil:
		err = syscall.EADDRINUSE
	default:
		l := &listener{process: p, at: at}
		p.net.listeners[at] = l
		return l, nil
	}
	return nil, &net.OpError{Op: "listen", Net: network, Err: err}
}

// Dial connects to an address of the form IP:port, in one round trip. Of the options, it uses only the timeout.
func (p *Process) Dial(ctx context.Context, options *net.Dialer, network, address string) (net.Conn, error) {
	if options.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, options.Timeout)
		defer cancel()
	}
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	c, err := p.connect(ctx, to)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: net.TCPAddrFromAddrPort(to), Err: err}
	}
	return c, nil
}

func (p *Process) connect(ctx context.Context, to netip.AddrPort) (*conn, error) {
	n := p.net
	n.mu.Lock()
	defer n.mu.Unlock()
	p.awaitResume()
	there, back := n.link(p.host, to.Addr()), n.link(to.Addr(), p.host)
	answered := time.Now().Add(2*n.delay + there.Delay + back.Delay)
	for !p.dead && ctx.Err() == nil && time.Now().Before(answered) {
		n.changed.wait(&n.mu, answered, ctx.Done())
	}
	for !p.dead && ctx.Err() == nil && (there.Cut || back.Cut || n.off[to.Addr()]) {
		n.changed.wait(&n.mu, time.Time{}, ctx.Done())
	}
	l := n.listeners[to]
	switch {
	case p.dead:
		return nil, net.ErrClosed
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case l == nil:
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	n.lastPort++
	from := netip.AddrPortFrom(p.host, 1<<15|n.lastPort)
	out, in := &pipe{link: there, sender: p}, &pipe{link: back, sender: l.process}
	client := &conn{process: p, local: from, remote: to, in: in, out: out}
	server := &conn{process: l.process, local: to, remote: from, in: out, out: in}
	n.conns[client], n.conns[server] = struct{}{}, struct{}{}
	l.backlog = append(l.backlog, server)
	l.arrived.wake()
	return client, nil
}

type listener struct {
	process *Process
	at      netip.AddrPort

	backlog []*conn
	arrived signal
	closed  bool
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

func (l *listener) Accept() (net.Conn, error) {
	mu := &l.process.net.mu
	mu.Lock()
	defer mu.Unlock()
	for l.process.awaitResume(); !l.closed && len(l.backlog) == 0; l.process.awaitResume() {
		l.arrived.wait(mu, time.Time{}, nil)
	}
	if l.closed {
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.process.net.mu.Lock()
	defer l.process.net.mu.Unlock()
	if l.closed {
		return net.ErrClosed
	}
	l.close()
	return nil
}

func (l *listener) close() {
	l.closed = true
	delete(l.process.net.listeners, l.at)
	for _, c := range l.backlog {
		c.close(false)
	}
	l.arrived.wake()
}
