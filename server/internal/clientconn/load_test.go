package clientconn

import (
	"fmt"
	"net"
	"testing"
)

// fakeConn is a connection with a chosen remote address.
type fakeConn struct {
	net.Conn
	from string
}

func (c fakeConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.from), Port: 1} }
func (c fakeConn) Close() error         { return nil }

// The ranking covers completed slots, closed connections and the current slot, and drops older traffic.
func TestHeaviestClients(t *testing.T) {
	l := NewTracker()
	a, b := New(fakeConn{from: "10.0.0.1"}, l), New(fakeConn{from: "10.0.0.2"}, l)
	a.Meter.Count(1, 100, 1000)
	a.Meter.SetUser("alice")
	b.Meter.Count(3, 10, 0)
	l.rotate()
	a.Meter.Count(1, 0, 50_000)
	_ = b.Close()
	_ = b.Close() // counts once
	got := l.Top(10, true)
	want := []ClientLoad{
		{Host: "10.0.0.1", User: "alice", Load: Load{2, 100, 51_000}},
		{Host: "10.0.0.2", Load: Load{3, 10, 0}},
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("heaviest %v, want %v", got, want)
	}
	if got := l.Top(1, false); len(got) != 1 || got[0].User != "" || got[0].Host != "10.0.0.1" {
		t.Errorf("the first without a name is %v", got)
	}
	for range loadSlots {
		l.rotate()
	}
	if got := l.Top(10, true); len(got) != 1 || got[0].Requests != 1 {
		t.Errorf("after a minute there is still %v", got) // the oldest slot holds the second request
	}
	l.rotate()
	if got := l.Top(10, true); len(got) != 0 {
		t.Errorf("after more than a minute there is still %v", got)
	}
}

// A slot keeps the heaviest clients and merges the rest.
func TestClientsAreBounded(t *testing.T) {
	l := NewTracker()
	const clients = closedKeysMax + 100
	for i := range clients {
		c := New(fakeConn{from: fmt.Sprintf("10.1.%d.%d", i/256, i%256)}, l)
		c.Meter.Count(1+uint64(i%2)*9, 0, 0)
		if i%3 == 0 {
			_ = c.Close()
		}
	}
	if len(l.closed) > closedKeysMax+1 {
		t.Errorf("%d clients have departed", len(l.closed))
	}
	l.rotate()
	if n := len(l.slots[0]); n != loadKeysMax+1 {
		t.Errorf("a slot keeps %d clients, want %d and the others", n, loadKeysMax)
	}
	sum := uint64(0)
	for _, load := range l.slots[0] {
		sum += load.Requests
	}
	if want := uint64(clients/2*10 + clients/2); sum != want {
		t.Errorf("all together have made %d requests, want %d", sum, want)
	}
	for _, c := range l.Top(loadKeysMax, true) {
		if c.Host != "others" && c.Requests != 10 {
			t.Errorf("%s with %d requests is told apart, while heavier ones are not", c.Host, c.Requests)
		}
	}
}

// Counting a request allocates nothing.
func TestCountingAllocatesNothing(t *testing.T) {
	c := New(fakeConn{from: "10.0.0.1"}, NewTracker())
	if n := testing.AllocsPerRun(100, func() {
		c.Meter.Count(1, 10, 20)
		c.Meter.SetUser("alice")
	}); n != 0 {
		t.Errorf("%g allocations", n)
	}
}
