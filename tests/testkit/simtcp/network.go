// Package simtcp is a TCP network in memory, for a testing/synctest bubble.
//
// Hosts have IP addresses, and processes on them listen and dial. Each direction between two hosts is a link, which can
// delay, throttle, hold or cut what it carries. As with TCP, a connection never loses or reorders bytes: they arrive
// late, or the connection fails. A process can be paused or killed, and a host can lose its power.
package simtcp

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Network is a set of hosts and the links between them. It is safe for concurrent use.
type Network struct {
	mu        sync.Mutex // guards the state of the network and of all its processes, listeners and connections
	delay     time.Duration
	links     map[[2]netip.Addr]*link
	listeners map[netip.AddrPort]*listener
	conns     map[*conn]struct{}
	off       map[netip.Addr]bool // hosts without power
	changed   signal              // wakes the dials that wait for a link or a host
	lastPort  uint16
}

// New returns a network on which bytes take delay from one host to another.
func New(delay time.Duration) *Network {
	return &Network{
		delay: delay, links: map[[2]netip.Addr]*link{}, listeners: map[netip.AddrPort]*listener{},
		conns: map[*conn]struct{}{}, off: map[netip.Addr]bool{},
	}
}

// Fault is what is wrong with a link. Several faults of one link add up.
type Fault struct {
	Delay          time.Duration // in addition to the network's
	BytesPerSecond int           // shared equally by the link's busy connections; 0 is no limit
	Hold           bool          // nothing arrives until the fault ends, but new connections succeed
	Cut            bool          // like Hold, but new connections wait too, in both directions
}

// link is one direction between two hosts.
type link struct {
	faults    []*Fault
	Fault                         // their sum
	heldSince time.Time           // what was due by then has arrived
	busy      map[*pipe]time.Time // the pipes with bytes that wait for BytesPerSecond, and when the last of those leaves
	carried   int64
}

func (l *link) held() bool { return l.Hold || l.Cut }

func (n *Network) link(from, to netip.Addr) *link {
	key := [2]netip.Addr{from, to}
	if n.links[key] == nil {
		n.links[key] = &link{busy: map[*pipe]time.Time{}}
	}
	return n.links[key]
}

// Impair adds a fault to the link from one host to another, until heal is called.
func (n *Network) Impair(from, to netip.Addr, f Fault) (heal func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.link(from, to)
	n.setFaults(l, append(l.faults, &f))
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.setFaults(l, slices.DeleteFunc(l.faults, func(x *Fault) bool { return x == &f }))
	}
}

func (n *Network) setFaults(l *link, faults []*Fault) {
	now := time.Now()
	if !l.held() {
		l.heldSince = now
	}
	l.faults, l.Fault = faults, Fault{}
	for _, f := range faults {
		l.Delay += f.Delay
		l.Hold, l.Cut = l.Hold || f.Hold, l.Cut || f.Cut
		if f.BytesPerSecond > 0 && (l.BytesPerSecond == 0 || f.BytesPerSecond < l.BytesPerSecond) {
			l.BytesPerSecond = f.BytesPerSecond
		}
	}
	if l.BytesPerSecond == 0 {
		clear(l.busy)
	}
	for c := range n.conns {
		if c.in.link != l {
			continue
		}
		if l.BytesPerSecond == 0 {
			c.in.hasten(now.Add(n.delay + l.Delay))
		}
		c.in.readable.wake()
	}
	n.changed.wake()
}

// send puts that many bytes of a pipe on its link, and returns when they arrive.
func (n *Network) send(p *pipe, bytes int) time.Time {
	l, sent := p.link, time.Now()
	l.carried += int64(bytes)
	if l.BytesPerSecond > 0 {
		maps.DeleteFunc(l.busy, func(_ *pipe, until time.Time) bool { return !until.After(sent) })
		sent = cmp.Or(l.busy[p], sent)
		l.busy[p] = sent
		sent = sent.Add(time.Duration(bytes*len(l.busy)) * time.Second / time.Duration(l.BytesPerSecond))
		l.busy[p] = sent
	}
	return sent.Add(n.delay + l.Delay)
}

// Reset breaks the connections between two hosts, as a firewall does that forgets them. Bytes in transit are lost.
func (n *Network) Reset(a, b netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.in.link == n.link(a, b) || c.in.link == n.link(b, a) {
			c.reset()
		}
	}
}

// Carried returns how many bytes one host has sent to another.
func (n *Network) Carried(from, to netip.Addr) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.link(from, to).carried
}

// signal wakes the goroutines that wait for a change. The caller holds Network.mu.
type signal struct{ c chan struct{} }

func (s *signal) wake() {
	if s.c != nil {
		close(s.c)
		s.c = nil
	}
}

// wait releases mu until s is woken, until is reached or done is closed. until and done may be zero.
func (s *signal) wait(mu *sync.Mutex, until time.Time, done <-chan struct{}) {
	if s.c == nil {
		s.c = make(chan struct{})
	}
	woken := s.c
	mu.Unlock()
	defer mu.Lock()
	var timeout <-chan time.Time
	if !until.IsZero() {
		timer := time.NewTimer(time.Until(until))
		defer timer.Stop()
		timeout = timer.C
	}
	select {
	case <-woken:
	case <-timeout:
	case <-done:
	}
}
