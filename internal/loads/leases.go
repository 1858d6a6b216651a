package loads

import (
	"maps"
	"math/bits"
	"slices"
	"sync"
	"time"

	"sluice/internal/calls"
	"sluice/internal/text"
)

// leasesMax bounds the leases that a member follows.
const leasesMax = 4096

// Leases remembers who has last granted or renewed each lease through this member. A lease has no owner in the store,
// so after a restart it is unknown until its next renewal. The zero value is empty, and safe for concurrent use.
//
// Above leasesMax, it keeps only the leases whose hash ends in level zero bits. The members share the hash, so Merge
// counts a lease once, even if one member has granted it and another renews it.
type Leases struct {
	mu      sync.Mutex // guards the fields below: calls and Run write, reports read
	holders map[int64]holder
	level   int
}

type holder struct {
	calls.Client
	level int // the lease stands for 2^level leases
	seen  time.Time
}

// Lease is one of a member's Leases.
type Lease struct {
	Hash   uint64  `json:"hash"` // of its ID
	Host   string  `json:"host"`
	User   string  `json:"user,omitempty"`
	Prefix string  `json:"prefix,omitempty"` // of its first key; empty if it has none
	Level  int     `json:"level,omitempty"`
	Age    float64 `json:"age_s"` // of the grant or renewal
}

// hashLease is the finalizer of SplitMix64. Clients often choose consecutive IDs.
func hashLease(id int64) uint64 {
	x := uint64(id) + 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func sampledAt(id int64, level int) bool { return bits.TrailingZeros64(hashLease(id)) >= level }

// Hold records that a client has granted or renewed a lease.
func (l *Leases) Hold(id int64, by calls.Client) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !sampledAt(id, l.level) {
		return
	}
	if l.holders == nil {
		l.holders = map[int64]holder{}
	}
	l.holders[id] = holder{by, l.level, time.Now()}
	for len(l.holders) > leasesMax {
		l.level++
		for id, h := range l.holders {
			h.level = max(h.level, l.level)
			l.holders[id] = h
			if !sampledAt(id, l.level) {
				delete(l.holders, id)
			}
		}
	}
}

// Holder returns the client that has last granted or renewed a lease through this member.
func (l *Leases) Holder(id int64) (_ calls.Client, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h, known := l.holders[id]
	return h.Client, known
}

// prune forgets the leases that have ended, and samples more of the new ones if there is room. It calls live without
// the lock, so that no renewal waits for it.
func (l *Leases) prune(live func(id int64) bool) {
	const settled = slotSpan // a renewed lease may not have been applied on this member yet
	l.mu.Lock()
	var ids []int64
	for id, h := range l.holders {
		if time.Since(h.seen) > settled {
			ids = append(ids, id)
		}
	}
	l.mu.Unlock()
	ended := slices.DeleteFunc(ids, live)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ended {
		delete(l.holders, id)
	}
	if l.level > 0 && len(l.holders) < leasesMax/4 {
		l.level--
	}
}

// List returns the live leases. lookup returns the first key of a lease, or "" if it has none.
func (l *Leases) List(lookup func(id int64) (key string, live bool)) (list []Lease) {
	l.mu.Lock()
	holders := maps.Clone(l.holders)
	l.mu.Unlock()
	for id, h := range holders {
		key, live := lookup(id)
		if !live {
			continue
		}
		lease := Lease{Hash: hashLease(id), Host: h.Host, Level: h.level, Age: time.Since(h.seen).Seconds()}
		if name := h.Name(); name != "" {
			lease.User = quote(text.Clip(name))
		}
		if key != "" {
			lease.Prefix = quote(calls.Prefix(key))
		}
		list = append(list, lease)
	}
	return list
}

// leaseReport counts each lease of some reports once, for the client that has used it last.
func leaseReport(reports []Report) Report {
	newest := map[uint64]Lease{}
	for _, r := range reports {
		for _, lease := range r.Leases {
			if other, known := newest[lease.Hash]; known {
				level := min(lease.Level, other.Level)
				if other.Age < lease.Age {
					lease = other
				}
				lease.Level = level
			}
			newest[lease.Hash] = lease
		}
	}
	var users, hosts, prefixes counts
	for _, lease := range newest {
		count := func(c *counts, name string) {
			if name != "" {
				c.add([]byte(name), Load{Leases: 1}, float64(uint64(1)<<uint(lease.Level)))
			}
		}
		count(&users, lease.User)
		count(&hosts, lease.Host)
		count(&prefixes, lease.Prefix)
	}
	return Report{Users: users.table(), Hosts: hosts.table(), Prefixes: prefixes.table()}
}
