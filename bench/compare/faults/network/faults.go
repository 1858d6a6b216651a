package network

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// queueingMax is the buffer of a link with a limited rate. A packet that would wait longer is dropped.
const queueingMax = 250 * time.Millisecond

// Link describes the link between one member and all of its peers. The zero value is a perfect link.
type Link struct {
	RoundTrip     time.Duration
	BitsPerSecond int     // in each direction, with the IP and TCP headers; 0 is unlimited
	Loss          float64 // share of the packets, in each direction
}

type direction struct{ from, to Host }

// Faults decides what happens to each packet. The zero value delivers all of them at once.
type Faults struct {
	mu        sync.Mutex // guards all fields
	cuts      []direction
	unplugged []Host
	shaped    Host
	link      Link
	// sending and receiving are the times until which the shaped link is busy.
	sending, receiving time.Time
	peerBytes          int64
}

// Cut drops the packets in one direction between two members.
func (f *Faults) Cut(from, to Host) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cuts = append(f.cuts, direction{from, to})
}

// Unplug drops all packets from and to a member, including those of its clients.
func (f *Faults) Unplug(member Host) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unplugged = append(f.unplugged, member)
}

// Shape gives a member an imperfect link. Only one member has one at a time, but AllMembers can share it.
func (f *Faults) Shape(member Host, link Link) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.shaped, f.link = member, link
}

// Heal undoes Cut, Unplug and Shape.
func (f *Faults) Heal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cuts, f.unplugged, f.link = nil, nil, Link{}
}

// PeerBytes returns the size of all packets that have passed between members.
func (f *Faults) PeerBytes() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.peerBytes
}

// pass returns the delay of a packet, or false if it is dropped.
func (f *Faults) pass(from, to Host, size int, now time.Time) (delay time.Duration, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case slices.Contains(f.unplugged, from) || slices.Contains(f.unplugged, to):
		return 0, false
	case from == Clients || to == Clients:
		return 0, true
	case slices.Contains(f.cuts, direction{from, to}):
		return 0, false
	case from == f.shaped || f.shaped == AllMembers:
		delay, ok = f.link.carry(&f.sending, size, now)
	case to == f.shaped:
		delay, ok = f.link.carry(&f.receiving, size, now)
	default:
		ok = true
	}
	if ok {
		f.peerBytes += int64(size)
	}
	return delay, ok
}

// carry is like pass for one direction of the link, and advances the time until which that is busy.
func (l Link) carry(busyUntil *time.Time, size int, now time.Time) (delay time.Duration, ok bool) {
	if rand.Float64() < l.Loss {
		return 0, false
	}
	if l.BitsPerSecond > 0 {
		if busyUntil.After(now) {
			delay = busyUntil.Sub(now)
		}
		if delay > queueingMax {
			return 0, false
		}
		delay += time.Duration(8*size) * time.Second / time.Duration(l.BitsPerSecond)
		*busyUntil = now.Add(delay)
	}
	return delay + l.RoundTrip/2, true
}
