package connlimit

import (
	"container/list"
	"net"
	"net/http"
	"sync"
)

// idleConns are the connections that give way to a new one at the limit.
type idleConns struct {
	mu      sync.Mutex
	conns   list.List // of net.Conn, the longest idle one first
	places  map[net.Conn]*list.Element
	waiting int // connections that wait for a slot
}

// CloseIdle is an http.Server.ConnState. With it, the longest idle connection is closed when a new one reaches the
// limit, so that a client that leaks connections cannot lock out the others.
func (l *Limit) CloseIdle(c net.Conn, state http.ConnState) {
	idle := &l.idle
	idle.mu.Lock()
	defer idle.mu.Unlock()
	if place := idle.places[c]; place != nil {
		idle.remove(place)
	}
	if state != http.StateIdle {
		return
	}
	if idle.places == nil {
		idle.places = map[net.Conn]*list.Element{}
	}
	idle.places[c] = idle.conns.PushBack(c)
	if idle.waiting > 0 {
		idle.closeOldest()
	}
}

// demand closes an idle connection, now or when there is one, until done is called.
func (idle *idleConns) demand() (done func()) {
	idle.mu.Lock()
	defer idle.mu.Unlock()
	idle.waiting++
	if idle.conns.Len() > 0 {
		idle.closeOldest()
	}
	return func() {
		idle.mu.Lock()
		defer idle.mu.Unlock()
		idle.waiting--
	}
}

func (idle *idleConns) remove(place *list.Element) net.Conn {
	c := idle.conns.Remove(place).(net.Conn)
	delete(idle.places, c)
	return c
}

func (idle *idleConns) closeOldest() {
	oldest := idle.remove(idle.conns.Front())
	go func() { _ = oldest.Close() }() // closing TLS writes, and may wait
}

// busy returns the number of connections that do not give way.
func (l *Limit) busy() int64 {
	l.idle.mu.Lock()
	defer l.idle.mu.Unlock()
	return max(l.open.Load()-int64(l.idle.conns.Len()), 0)
}
