package calls

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// WorkMin is the time in read or apply from which a call is worth noting.
	WorkMin = 2 * time.Millisecond

	// Expiry is the Method of the work of deleting an expired lease's keys, which has no client.
	Expiry = "lease.revoke"

	// The log has workSlots intervals, with up to workersMax entries each.
	workSlots, workInterval, workersMax = 7, int64(10 * time.Second), 32
	prefixBytesMax                      = 64
)

// Work is the time that a member has spent reading or applying one client's calls of a method below a prefix.
type Work struct {
	Method  string  `json:"method"`
	Client  string  `json:"client"` // the address of its last heavy call
	User    string  `json:"user,omitempty"`
	Prefix  string  `json:"prefix,omitempty"` // quoted; empty if key names may not be shown
	Count   float64 `json:"n"`
	Seconds float64 `json:"seconds"`
	Read    float64 `json:"read_bytes,omitempty"` // of the calls that only read, with their responses
	Age     float64 `json:"age_s"`                // of the last call
	First   float64 `json:"first_age_s"`
}

func (w Work) sameSource(o Work) bool {
	host := func(address string) string { return address[:strings.LastIndexByte(address, ':')+1] }
	return w.Method == o.Method && w.User == o.User && w.Prefix == o.Prefix && host(w.Client) == host(o.Client)
}

func lessWork(a, b Work) int { return cmp.Compare(a.Seconds, b.Seconds) }

// Prefix returns a key's directory, with at most two levels, such as /registry/pods/. A key without one ends at its
// first colon, if it has one.
func Prefix[T string | []byte](key T) T {
	key = key[:min(len(key), prefixBytesMax)]
	end := 0
	for i, levels := 0, 0; i < len(key) && levels < 2; i++ {
		if key[i] == '/' && i > 0 {
			end, levels = i+1, levels+1
		} else if key[i] == ':' && end == 0 {
			end = i + 1
		}
	}
	return key[:cmp.Or(end, len(key))]
}

// WorkLog keeps the heaviest work of about a minute. It is safe for concurrent use.
type WorkLog struct {
	mu    sync.Mutex // guards slots
	slots [workSlots]struct {
		interval int64
		list     []Work // with the ages that they would have at the time 0
	}
}

// Add notes a call. In a full interval, it displaces the lightest entry.
func (l *WorkLog) Add(w Work, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	slot := &l.slots[uint64(now/workInterval)%workSlots]
	if slot.interval != now/workInterval {
		slot.interval, slot.list = now/workInterval, nil
	}
	w.Count, w.Age = 1, -time.Duration(now).Seconds()
	w.First = w.Age + w.Seconds
	slot.list = addWork(slot.list, w)
	if len(slot.list) > workersMax {
		slot.list = slices.DeleteFunc(slot.list, slices.MinFunc(slot.list[:workersMax], lessWork).sameSource)
	}
}

func addWork(list []Work, w Work) []Work {
	i := slices.IndexFunc(list, w.sameSource)
	if i < 0 {
		return append(list, w)
	}
	sum := &list[i]
	sum.First, sum.Read = max(sum.First, w.First), sum.Read+w.Read
	if w.Age < sum.Age && 2*w.Seconds/w.Count >= sum.Seconds/sum.Count { // a lighter call may be another process's
		sum.Client = w.Client
	}
	sum.Count, sum.Seconds, sum.Age = sum.Count+w.Count, sum.Seconds+w.Seconds, min(sum.Age, w.Age)
	return list
}

// Heaviest returns the entry with the most time, or a zero Work.
func (l *WorkLog) Heaviest(now int64) Work {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := []Work{{}}
	for _, slot := range l.slots {
		for _, w := range slot.list {
			w.First += time.Duration(now).Seconds()
			w.Age += time.Duration(now).Seconds()
			if w.Age <= time.Minute.Seconds() {
				all = addWork(all, w)
			}
		}
	}
	return slices.MaxFunc(all, lessWork)
}
