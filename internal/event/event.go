// Package event carries dated events from the components that log them to the incident history.
//
// A component adds [Field] to a log line that it writes anyway. The log does not show that field, and the event is
// recorded at any log level. Without such a line, it calls [Log.Add].
package event

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// Kind is the subject of an event. A released kind keeps its name.
type Kind string

// The kinds.
const (
	Start      Kind = "start"
	Stop       Kind = "stop"
	Election   Kind = "election"
	Handover   Kind = "handover" // a leader's reason for causing an election
	Membership Kind = "membership"
	Setting    Kind = "setting"
	Job        Kind = "job"
	Finding    Kind = "finding"
	Clock      Kind = "clock"
	Deletion   Kind = "deletion"
	Lease      Kind = "lease" // a revocation or an expiry
	Compaction Kind = "compaction"
	// Administration is a call that changes access or alarms, or that starts a maintenance job.
	Administration Kind = "administration"
	Lock           Kind = "lock" // a wait for one that was given up
	Logged         Kind = "log"  // a warning or an error in a member's log
)

// Member stands for the member's name in a text, because most components do not know it.
const Member = "{member}"

// Event is something that has happened to a cluster. Its JSON keys are a peer protocol, and are stored.
type Event struct {
	At   time.Time `json:"at"`
	Kind Kind      `json:"kind"`
	Text string    `json:"text"` // a sentence that names no key
	// Key is equal in the reports of several members about one event. It is empty if only one member reports it.
	Key    string `json:"key,omitempty"`
	Client string `json:"client,omitempty"` // who did it, as within a sentence
	Keys   int    `json:"keys,omitempty"`   // how many it deleted
	// Count is the least number of combined repeats. The other fields describe the largest, or else the latest.
	Count int `json:"count,omitempty"`

	// Planned names a member whose absence the event explains: it was added, or starts in place of etcd.
	Planned string `json:"planned,omitempty"`

	// Only a reader who may see keys gets these. See ForReader.
	Names   string `json:"names,omitempty"`   // continues Text before its full stop, as in " under /svc/"
	Command string `json:"command,omitempty"` // undoes it, in a shell

	series string // see Repeatable
}

// New returns an event that happens now.
func New(kind Kind, format string, args ...any) Event {
	return Event{At: time.Now(), Kind: kind, Text: fmt.Sprintf(format, args...)}
}

// Keyed returns the event with a Key.
func (e Event) Keyed(format string, args ...any) Event {
	e.Key = fmt.Sprintf(format, args...)
	return e
}

// Field returns the log field that records the event.
func (e Event) Field() zap.Field { return zap.Field{Type: zapcore.SkipType, Interface: e} }

// Field is New for a log line of level info or above.
func Field(kind Kind, format string, args ...any) zap.Field {
	return New(kind, format, args...).Field()
}

// keptMax bounds a Log.
const keptMax = 64

// Log keeps a member's latest events. The zero value is empty, and safe for concurrent use.
type Log struct {
	mu     sync.Mutex // guards events
	events []Event    // the oldest first
}

// Add records an event. A full log drops one as Limit does. A nil log records nothing.
func (l *Log) Add(e Event) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.repeats(l.events) {
		e.Key, e.Count = fmt.Sprintf("%s %d", e.series, e.At.Unix()/60), 1
		if i := slices.IndexFunc(l.events, func(other Event) bool { return other.Key == e.Key }); i >= 0 {
			e.Count += l.events[i].Count
			l.events[i] = l.events[i].Merge(e)
			return
		}
	}
	l.events = Limit(append(l.events, e), keptMax)
}

// Recent returns the events that are younger than age, by the monotonic clock.
func (l *Log) Recent(age time.Duration) []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.events), func(e Event) bool { return time.Since(e.At) > age })
}

// Limit shortens a list, the oldest first, to at most n events. It drops from the commonest kinds, and there the oldest
// events of the commonest clients.
func Limit(events []Event, n int) []Event {
	if len(events) <= n {
		return events
	}
	type source struct {
		kind   Kind
		client string
	}
	order, rank := make([]int, 0, len(events)), make([]int, len(events)) // a low rank is kept
	ofSource, ofKind := map[source]int{}, map[Kind]int{}
	for i, e := range slices.Backward(events) {
		ofSource[source{e.Kind, e.Client}]++
		order, rank[i] = append(order, i), ofSource[source{e.Kind, e.Client}]
	}
	byRank := func(a, b int) int {
		return cmp.Or(cmp.Compare(rank[a], rank[b]), cmp.Compare(events[a].Kind, events[b].Kind), cmp.Compare(b, a))
	}
	slices.SortFunc(order, byRank)
	for _, i := range order {
		ofKind[events[i].Kind]++
		rank[i] = ofKind[events[i].Kind]
	}
	slices.SortFunc(order, byRank)
	slices.Sort(order[:n])
	for to, from := range order[:n] {
		events[to] = events[from]
	}
	return slices.Delete(events, n, len(events))
}
