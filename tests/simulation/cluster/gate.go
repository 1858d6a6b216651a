package cluster

import "sync"

// gate blocks goroutines while anyone holds it shut. The zero gate is open.
type gate struct {
	mu      sync.Mutex // guards the rest
	holders int
	opened  chan struct{} // closed by the last holder
}

func (g *gate) shut() (open func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.holders == 0 {
		g.opened = make(chan struct{})
	}
	g.holders++
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.holders--
		if g.holders == 0 {
			close(g.opened)
		}
	}
}

// pass waits until the gate is open or abandoned is closed.
func (g *gate) pass(abandoned <-chan struct{}) {
	g.mu.Lock()
	holders, opened := g.holders, g.opened
	g.mu.Unlock()
	if holders > 0 {
		select {
		case <-opened:
		case <-abandoned:
		}
	}
}
