package loads

import (
	"cmp"
	"hash/fnv"
	"hash/maphash"
	"strings"
	"sync/atomic"
	"time"
)

// This file detects a client whose writes crowd out those of other connections. A client is a name, or else a host.

const (
	// writeBytes is what a write costs besides its size, and readBytes the least that any request costs.
	writeBytes, readBytes = 512, 128
	// A flood is at least dominantShare of the cluster's writes, with inFlightMin of them at a time.
	dominantShare, inFlightMin = 0.67, 8
	// queuedBytesMin is the least cost of a flood's in-flight writes, behind which the others wait. A few dozen small
	// writes are an ordinary load.
	queuedBytesMin = 40 << 10
	// A victim is a connection with at most victimShare of the busiest one's rate, or of its in-flight requests at up to
	// twice that rate. On another member, it must also have fewer requests in flight, or smaller ones: otherwise it is
	// an equal whose member is slow.
	victimShare, fewerShare, smallerShare = 0.33, 0.8, 0.5
)

var seed = maphash.MakeSeed()

// connections counts every request by its connection, because a sample would miss a flood's victims.
// Only add is safe for concurrent use. Connections can share a slot,
// so among several hundred busy ones it finds no victim.
type connections struct {
	slots [512]struct {
		requests, writtenBytes, waited, first, last atomic.Int64
		client                                      atomic.Uint32
	}
	lightest Flow // of the previous take
}

// isUser is set in the hash of a user, and clear in that of a host.
const isUser = 1

// add counts a request from a remote address. writtenBytes is 0 for a read. The times are nanoseconds.
func (m *connections) add(address, user string, writtenBytes, arrived, ended int64) {
	s := &m.slots[maphash.String(seed, address)%uint64(len(m.slots))]
	if s.requests.Add(1) == 1 {
		hash := fnv.New32a() // the same on every member
		_, _ = hash.Write([]byte(cmp.Or(user, address[:strings.LastIndexByte(address, ':')+1])))
		s.client.Store(hash.Sum32()<<1 | uint32(min(len(user), isUser)))
		s.first.Store(arrived)
	}
	if writtenBytes > 0 {
		s.writtenBytes.Add(writtenBytes + writeBytes)
	}
	s.waited.Add(ended - arrived)
	s.last.Store(ended)
}

// Flow is the load of a connection or a client.
type Flow struct {
	Client   uint32  `json:"client"` // a hash
	Rate     float64 `json:"rate"`   // bytes per second
	InFlight float64 `json:"inflight"`
	Size     float64 `json:"size,omitempty"` // the mean cost of a request
}

// suffersFrom reports whether f is a victim of another connection. A user is never its own victim, because a rule for
// that user would limit both connections.
func (f Flow) suffersFrom(busy Flow, sameMember bool) bool {
	lighter := f.Rate <= victimShare*busy.Rate ||
		f.Rate <= 2*victimShare*busy.Rate && f.InFlight <= victimShare*busy.InFlight
	return f.Rate > 0 && lighter && (f.Client != busy.Client || f.Client&isUser == 0) &&
		(sameMember || f.InFlight <= fewerShare*busy.InFlight || f.Size <= smallerShare*busy.Size)
}

// Traffic summarizes a member's clients. Members exchange it in this form.
type Traffic struct {
	Written  float64 `json:"written"`  // bytes per second, by all clients
	Heaviest Flow    `json:"heaviest"` // the client that writes the most
	// Busiest and Lightest are connections, with their reads.
	Busiest  Flow `json:"busiest"`
	Lightest Flow `json:"lightest"`
	// Events is the number of watch events delivered per second. The Tracker leaves it to its caller.
	Events float64 `json:"events,omitempty"`
}

// take returns the load since the previous call, which was elapsed ago.
func (m *connections) take(elapsed time.Duration) (l Traffic) {
	seconds, clients := max(elapsed, time.Millisecond).Seconds(), map[uint32]Flow{}
	for i := range m.slots {
		s := &m.slots[i]
		if s.requests.Load() == 0 {
			continue
		}
		id, requests, written := s.client.Load(), float64(s.requests.Swap(0)), float64(s.writtenBytes.Swap(0))
		cost, waited := max(written, requests*readBytes), time.Duration(s.waited.Swap(0)).Seconds()
		over := func(seconds float64) Flow { return Flow{id, cost / seconds, waited / seconds, cost / requests} }
		if conn := over(seconds); conn.Rate > l.Busiest.Rate {
			l.Busiest = conn
		}
		// A load that has just begun or ended is not light, and a single request may be a health check.
		active := over(min(time.Duration(max(s.last.Load()-s.first.Load(), 1)).Seconds(), seconds))
		if requests > 1 && (l.Lightest.Rate == 0 || active.Rate < l.Lightest.Rate) {
			l.Lightest = active
		}
		l.Written += written / seconds
		client := Flow{Client: id, Rate: clients[id].Rate + written/seconds, InFlight: clients[id].InFlight + waited/seconds}
		client.Size = (clients[id].Size*clients[id].InFlight + written/requests*waited/seconds) / max(client.InFlight, 1e-9)
		clients[id] = client
		if client.Rate >= l.Heaviest.Rate {
			l.Heaviest = client
		}
	}
	// A victim can be too slow to finish a request in every interval.
	l.Lightest, m.lightest = cmp.Or(l.Lightest, m.lightest), l.Lightest
	return l
}

// FindFlood returns the bytes per second of a flood, or 0 if there is none, and the member that receives most of it.
func FindFlood(members map[uint64]Traffic) (rate float64, member uint64) {
	var top Traffic
	for id, l := range members {
		if l.Heaviest.Rate > top.Heaviest.Rate {
			top, member = l, id
		}
	}
	var written, inFlight, queuedBytes float64
	hasVictim := false
	for id, l := range members {
		written += l.Written
		if l.Heaviest.Client == top.Heaviest.Client {
			rate, inFlight = rate+l.Heaviest.Rate, inFlight+l.Heaviest.InFlight
			queuedBytes += l.Heaviest.InFlight * cmp.Or(l.Heaviest.Size, l.Busiest.Size)
		}
		hasVictim = hasVictim || l.Lightest.suffersFrom(top.Busiest, id == member)
	}
	if !hasVictim || rate < dominantShare*written || inFlight < inFlightMin || queuedBytes < queuedBytesMin {
		return 0, 0
	}
	return rate, member
}
