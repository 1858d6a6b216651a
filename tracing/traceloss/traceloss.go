// Package traceloss tells the operator what share of the selected requests reached the trace collector, and what
// stopped the others.
package traceloss

import (
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"sluice/internal/periodic"
	"sluice/tracing/metrics"
)

// The window covers the last minute, and up to one step more.
const step, steps = 10 * time.Second, 6

// period is the phrase for the window.
const period = "in the last minute"

// limits lists the reasons for a drop. A rate limit is a choice, so reaching one is no fault.
var limits = [...]struct {
	reason, advice string
	fault          bool
}{
	{metrics.TraceBudget, "exceeded the span limit: raise --trace-spans-per-second", false},
	{metrics.TraceRate, "were slow or failed, beyond 100 a second: raise --distributed-tracing-sampling-rate", false},
	{
		metrics.TraceQueue,
		"found the export queue full: check the collector, or raise --trace-span-queue above {spans}", true,
	},
	{metrics.TraceCollector, "were lost in failed exports: see the log", true},
	{"mailbox", "found the tracer's mailbox full: raise --trace-span-queue above {spans}", true},
	{"stamps", "had lost their timestamps: raise --trace-ring-bytes", true},
	{"fault", "could not be built: see the log", true},
}

// reading is a copy of the counters.
type reading struct {
	exported float64
	requests [len(limits)]float64 // this member's own
	parts    [len(limits)]float64 // those, and its parts of the other members' traces
}

// Window watches one member's counters. A nil Window reports nothing. It is safe for concurrent use.
type Window struct {
	Metrics    *metrics.TraceMetrics
	QueueSpans int64 // the value of --trace-span-queue above which the queue gets more memory

	mu   sync.Mutex         // guards past
	past [steps + 1]reading // the oldest first
}

// NewWindow returns a window that begins now.
func NewWindow(m *metrics.TraceMetrics, queueSpans int64) *Window {
	w := &Window{Metrics: m, QueueSpans: queueSpans}
	for i := range w.past {
		w.past[i] = w.read()
	}
	return w
}

// Run moves the window until done is closed.
func (w *Window) Run(done <-chan struct{}) {
	ticker := periodic.NewTicker(step)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			w.mu.Lock()
			copy(w.past[:], w.past[1:])
			w.past[steps] = w.read()
			w.mu.Unlock()
		case <-done:
			return
		}
	}
}

func (w *Window) read() (r reading) {
	r.exported = metrics.Value(w.Metrics.Requests.WithLabelValues(metrics.TraceExported))
	for i, l := range limits {
		r.requests[i] = metrics.Value(w.Metrics.Requests.WithLabelValues(l.reason))
		r.parts[i] = metrics.Value(w.Metrics.Dropped.WithLabelValues(l.reason))
	}
	return r
}

// Report returns a text that continues the member's name, or "" if it has traced nothing. fault says that traces were
// lost for another reason than a rate limit.
func (w *Window) Report() (text string, fault bool) {
	if w == nil {
		return "", false
	}
	w.mu.Lock()
	then, now := w.past[0], w.read()
	w.mu.Unlock()
	exported := now.exported - then.exported
	total := exported
	for i, l := range limits {
		requests, parts := now.requests[i]-then.requests[i], now.parts[i]-then.parts[i]
		if requests > 0 {
			text += fmt.Sprintf(" %.0f %s.", requests, l.advice)
		} else if parts > 0 && l.fault {
			text += fmt.Sprintf(" %.0f parts of other members' traces %s.", parts, l.advice)
		}
		total, fault = total+requests, fault || l.fault && parts > 0
	}
	text = strings.ReplaceAll(text, "{spans}", fmt.Sprint(w.QueueSpans))
	if total > 0 {
		return fmt.Sprintf("exported %.0f of %.0f traces (%g %%) %s.%s",
			exported, total, math.Floor(1000*exported/total)/10, period, text), fault
	}
	if fault {
		text = "lost spans " + period + "." + text
	}
	return text, fault
}
