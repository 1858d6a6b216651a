package clientconn

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/internal/periodic"
	"sluice/internal/text"
)

const (
	deliveryInterval = 2 * time.Second
	// stuckMin is how long a client must have acknowledged nothing. It allows for four retransmissions.
	stuckMin = 3 * time.Second
	// silentMax is how long a client counts as alive after its last segment, and how long a silent host is reported.
	silentMax = time.Minute
	// closedKeep is how long a stuck connection is still reported after it has been closed.
	closedKeep = 10 * time.Second
	namesMax   = 3
)

// Deliveries finds the client connections whose output is not acknowledged, although the client has room for it. It
// looks only at those with recent or pending output, so it does nothing while the member is idle.
type Deliveries struct {
	wake chan struct{} // has a value once written has become non-empty

	mu      sync.Mutex // guards the fields below; taken by Run, by Conditions, and by a writer once for each look
	written []*Conn    // since the last look; each is listed once
	current []condition.Condition

	pending map[*Conn]*delivery // owned by Run
}

// sendState is what the kernel knows of a connection's output.
type sendState struct {
	waiting    bool // output is not acknowledged, and the client's window is open
	blocked    bool // output waits for the client to read
	closed     bool
	ackedBytes uint64
	segmentsIn uint32
}

// delivery is the state of a connection with pending output.
type delivery struct {
	client calls.Client
	last   sendState
	since  time.Time // the first look after the last progress
	seen   time.Time // the last look at the open connection
	heard  time.Time // the last look that found new segments without progress; zero if none has
}

// NewDeliveries returns a Deliveries without connections.
func NewDeliveries() *Deliveries {
	return &Deliveries{wake: make(chan struct{}, 1), pending: map[*Conn]*delivery{}}
}

// Watch adds c, unless it is not a TCP socket or d is nil. Call it after the TLS handshake, and before c is served.
func (d *Deliveries) Watch(c *Conn) {
	_, socket := c.Conn.(syscall.Conn)
	if _, tcp := c.RemoteAddr().(*net.TCPAddr); socket && tcp {
		c.deliveries = d
	}
}

// noteOutput makes the next look include c.
func (c *Conn) noteOutput() {
	d := c.deliveries
	if d == nil || c.listed.Load() || c.listed.Swap(true) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.written = append(d.written, c)
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// Conditions returns the result of the last look. Its rank is 1 if a client is alive or several hosts are affected.
func (d *Deliveries) Conditions() []condition.Condition {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.current
}

// Run looks at the connections until ctx ends.
func (d *Deliveries) Run(ctx context.Context) {
	for {
		select {
		case <-d.wake:
			d.lookUntilIdle(ctx)
		case <-ctx.Done():
			return
		}
	}
}

func (d *Deliveries) lookUntilIdle(ctx context.Context) {
	ticker := periodic.NewTicker(deliveryInterval)
	defer ticker.Stop()
	for busy := true; busy; {
		select {
		case <-ticker.C:
			busy = d.look(ctx, time.Now(), sendStateOf)
		case <-ctx.Done():
			return
		}
	}
}

// look updates the conditions, and reports whether it had a connection to look at.
func (d *Deliveries) look(ctx context.Context, now time.Time, stateOf func(net.Conn) sendState) (busy bool) {
	d.mu.Lock()
	written := d.written
	d.written = nil
	d.mu.Unlock()
	busy = len(written)+len(d.pending) > 0
	for c, p := range d.pending {
		if !p.update(now, stateOf(c.Conn)) {
			delete(d.pending, c)
		}
	}
	for _, c := range written {
		c.listed.Store(false)
		if d.pending[c] != nil {
			continue
		}
		if state := stateOf(c.Conn); state.waiting || state.blocked {
			origin := c.Origin(ctx)
			client := calls.Client{User: c.User(), Certificate: origin.Certificate, Host: origin.Host}
			d.pending[c] = &delivery{client: client, last: state, since: now, seen: now}
		}
	}
	current := d.judge(now)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.current = current
	return busy
}

// update records a look, and reports whether the connection needs another.
func (p *delivery) update(now time.Time, state sendState) bool {
	switch {
	case state.closed:
		return p.stuck() && now.Sub(p.seen) <= closedKeep
	case !state.waiting || !p.last.waiting || state.ackedBytes != p.last.ackedBytes:
		*p = delivery{client: p.client, since: now}
	case state.segmentsIn != p.last.segmentsIn:
		p.heard = now
	}
	p.last, p.seen = state, now
	return state.waiting || state.blocked
}

func (p *delivery) stuck() bool { return p.seen.Sub(p.since) >= stuckMin }

// judge describes the stuck connections.
func (d *Deliveries) judge(now time.Time) []condition.Condition {
	clients, hosts, alive := map[string]bool{}, map[string]bool{}, map[string]bool{}
	var longest time.Duration
	for _, p := range d.pending {
		heard := !p.heard.IsZero() && now.Sub(p.heard) <= silentMax
		if !p.stuck() || !heard && now.Sub(p.since) > silentMax {
			continue
		}
		clients[p.client.String()], hosts[p.client.Host], longest = true, true, max(longest, p.seen.Sub(p.since))
		if heard {
			alive[p.client.Host] = true
		}
	}
	if len(clients) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(clients))
	if len(names) > namesMax {
		names = append(names[:namesMax], fmt.Sprintf("%d more", len(names)-namesMax))
	}
	c := condition.Undelivered.Warn("The responses of {member} have not reached %s for %s.",
		text.List(names), calls.Duration(longest.Round(time.Second).Seconds()))
	switch {
	case len(alive) > 1:
		c.Level, c.Rank = condition.Bad, 1
	case len(hosts) > 1: // they may have failed together
		c.Rank = 1
	case len(alive) == 1:
		c.Text, c.Rank = c.Text+" That host's packets still arrive.", 1
	default:
		c.Text += " That host is silent and may be down, so this is reported only for a minute."
	}
	return []condition.Condition{c}
}
