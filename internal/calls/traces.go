package calls

import (
	"encoding/hex"
	"slices"
	"sync"
	"time"
)

// tracesMax bounds a TraceLog. Calls of random durations leave far fewer: about the logarithm of their number.
const tracesMax = 32

// JaegerAttribute is the resource attribute in OTEL_RESOURCE_ATTRIBUTES that has the URL of Jaeger's web page.
const JaegerAttribute = "sluice.jaeger.url"

// Trace is a call whose trace was exported.
type Trace struct {
	ID      string  `json:"id"`
	Seconds float64 `json:"seconds"`
	Age     float64 `json:"age_s"` // since its end
	Member  string  `json:"member,omitempty"`
	URL     string  `json:"url,omitempty"` // of its page in Jaeger, if that is known
}

// Label returns the words before the ID of the slowest trace.
func (t Trace) Label() string {
	return "Slowest trace (" + Duration(t.Seconds) + " on " + t.Member + "):"
}

// TraceLog keeps the traced calls that no later one has exceeded, which gives the slowest since any time. It is safe
// for concurrent use.
type TraceLog struct {
	mu    sync.Mutex   // guards calls
	calls []tracedCall // the oldest first, and therefore the slowest first
}

type tracedCall struct {
	id          [16]byte
	took, ended int64
}

// Add enters a call. Calls may come in any order.
func (l *TraceLog) Add(id [16]byte, arrived, ended int64) {
	call := tracedCall{id, ended - arrived, ended}
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.ContainsFunc(l.calls, func(c tracedCall) bool { return c.hides(call) }) {
		return
	}
	l.calls = slices.DeleteFunc(l.calls, call.hides)
	i := len(l.calls)
	for i > 0 && l.calls[i-1].ended > ended {
		i--
	}
	l.calls = slices.Insert(l.calls, i, call)
	if len(l.calls) <= tracesMax {
		return
	}
	closest := 1 // to its predecessor, so that it is the answer for the shortest time
	for i := 2; i < len(l.calls)-1; i++ {
		if l.calls[i].ended-l.calls[i-1].ended < l.calls[closest].ended-l.calls[closest-1].ended {
			closest = i
		}
	}
	l.calls = slices.Delete(l.calls, closest, closest+1)
}

func (c tracedCall) hides(other tracedCall) bool {
	return c.took >= other.took && c.ended >= other.ended
}

// Read returns the calls, the slowest first.
func (l *TraceLog) Read(now int64) (traces []Trace) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.calls {
		traces = append(traces, Trace{
			ID: hex.EncodeToString(c.id[:]), Seconds: time.Duration(c.took).Seconds(),
			Age: time.Duration(now - c.ended).Seconds(),
		})
	}
	return traces
}
