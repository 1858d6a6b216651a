// Package event carries dated events from the components that log them to the incident history.
//
// A component adds [Field] to a log line that it writes anyway. The log does not show that field, and the event is
// recorded at any log level.
package event

import (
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
)

// Member stands for the member's name in a text, because most components do not know it.
const Member = "{member}"

// Event is something that has happened to a cluster. Its JSON keys are a peer protocol, and are stored.
type Event struct {
	At   time.Time `json:"at"`
	Kind Kind      `json:"kind"`
	Text string    `json:"text"` // a sentence that names no key
	// Key is equal in the reports of several members about one event. It is empty if only one member reports it.
	Key string `json:"key,omitempty"`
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

// Add records an event. In a full log, it displaces the oldest of the commonest kind.
func (l *Log) Add(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = Limit(append(l.events, e), keptMax)
}

// Recent returns the events that are younger than age, by the monotonic clock.
func (l *Log) Recent(age time.Duration) []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.events), func(e Event) bool { return time.Since(e.At) > age })
}

// Limit shortens a list, the oldest first, to at most n events. It drops the oldest of the commonest kinds.
func Limit(events []Event, n int) []Event {
	counts, dropped := map[Kind]int{}, map[Kind]int{}
	for _, e := range events {
		counts[e.Kind]++
	}
	for range len(events) - n {
		var commonest Kind
		for kind, count := range counts {
			if count > counts[commonest] || count == counts[commonest] && kind > commonest {
				commonest = kind
			}
		}
		counts[commonest]--
		dropped[commonest]++
	}
	return slices.DeleteFunc(events, func(e Event) bool {
		dropped[e.Kind]--
		return dropped[e.Kind] >= 0
	})
}

// Tap returns a logger that writes to log, and adds the events in its lines to l.
func (l *Log) Tap(log *zap.Logger) *zap.Logger {
	return log.WithOptions(zap.WrapCore(func(core zapcore.Core) zapcore.Core {
		return zapcore.NewTee(core, tap{zapcore.InfoLevel, l})
	}))
}

// tap is a zapcore.Core.
type tap struct {
	zapcore.LevelEnabler
	log *Log
}

func (t tap) With([]zapcore.Field) zapcore.Core { return t }

func (t tap) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if t.Enabled(entry.Level) {
		return checked.AddCore(entry, t)
	}
	return checked
}

func (t tap) Write(_ zapcore.Entry, fields []zapcore.Field) error {
	for _, f := range fields {
		if e, isEvent := f.Interface.(Event); isEvent {
			t.log.Add(e)
		}
	}
	return nil
}

func (tap) Sync() error { return nil }
