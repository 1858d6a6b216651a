package connlimit

import (
	"net"
	"net/http"
	"slices"
	"sync"
)

// idleConns are the connections that give way to a new one at the limit.
type idleConns struct {
	mu      sync.Mutex
	conns   []net.Conn // the longest idle one first
	waiting int        // connections that wait for a slot
}

// CloseIdle is an http.Server.ConnState. With it, the longest idle connection is closed when a new one reaches the
// limit, so that a client that leaks connections cannot lock out the others.
func (l *Limit) CloseIdle(c net.Conn, state http.ConnState) {
	idle := &l.idle
	idle.mu.Lock()
	defer idle.mu.Unlock()
	if i := slices.Index(idle.conns, c); i >= 0 {
		idle.conns = slices.Delete(idle.conns, i, i+1)
	}
	if state != http.StateIdle {
		return
	}
	if idle.conns = append(idle.conns, c); idle.waiting > 0 {
		idle.closeOldest()
	}
}

// demand closes an idle connection, now or when there is one, until done is called.
func (idle *idleConns) demand() (done func()) {
	idle.mu.Lock()
	defer idle.mu.Unlock()
	if idle.waiting++; len(idle.conns) > 0 {
		idle.closeOldest()
	}
	return func() {
		idle.mu.Lock()
		defer idle.mu.Unlock()
		idle.waiting--
	}
}

func (idle *idleConns) closeOldest() {
	oldest := idle.conns[0]
	idle.conns = slices.Delete(idle.conns, 0, 1)
	go func() { _ = oldest.Close() }() // closing TLS writes, and may wait
}

// busy returns the number of connections that do not give way.
func (l *Limit) busy() int64 {
	l.idle.mu.Lock()
	defer l.idle.mu.Unlock()
	return max(l.open.Load()-int64(len(l.idle.conns)), 0)
}
