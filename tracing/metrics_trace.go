package tracing

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/tracing/metrics"
)

// keep is why a request is told of.
type keep int

const (
	keepNot keep = iota
	keepSampled
	keepSlow
	keepFailed
	keepQueued
	keepNoticed // another member's, sampled
	keepAsked   // another member's, which it asks for
	keeps
)

var keepNames = [keeps]string{"", "sampled", "slow", "failed", "queued", "noticed", "asked"}

func (k keep) String() string { return keepNames[k] }

// drop is why something is not told of.
type drop int

const (
	dropBudget  drop = iota // more sampled at the head than --trace-spans-per-second
	dropRate                // more slow, failed and queued ones than are told of in a second
	dropMailbox             // no room
	dropStamps              // the member that was asked has forgotten, or does not know yet who it is
	dropQueue               // the exporter has no room
	dropAsk                 // more questions than are put or answered in a second
	dropFault               // a defect of the Tracer's own
	drops
)

var dropNames = [drops]string{"budget", "rate", "mailbox", "stamps", "span_queue", "ask", "fault"}

// counters holds the Tracer's series, resolved once because requests update them.
type counters struct {
	kept             [keeps]prometheus.Counter
	drops            [drops]prometheus.Counter
	answered, failed prometheus.Counter
}

func newCounters(m *TraceMetrics) counters {
	c := counters{answered: m.Asked.WithLabelValues("answered"), failed: m.Asked.WithLabelValues("failed")}
	for k := keepSampled; k < keeps; k++ {
		c.kept[k] = m.Kept.WithLabelValues(k.String())
	}
	for d := range drops {
		c.drops[d] = m.Dropped.WithLabelValues(dropNames[d])
	}
	return c
}

func (c *counters) dropped(why drop, n int) { c.drops[why].Add(float64(n)) }

func (c *counters) asked(n int, answered bool) {
	if answered {
		c.answered.Add(float64(n))
	} else {
		c.failed.Add(float64(n))
	}
}

// addExemplars links the histogram buckets that counted a request to its trace.
func addExemplars(to *TraceMetrics, trip *Trip, pieces []piece, wall int64) {
	if !trip.Context.Valid() {
		return
	}
	m := (*metrics.TraceMetrics)(to)
	trace, at := trip.Context.TraceID(), time.Unix(0, trip.Ended+wall)
	if d := m.MethodHistogram(trip.Method); d != nil {
		d.Show(time.Duration(trip.Ended-trip.Arrived), trace, at)
	}
	for i := range pieces {
		p := &pieces[i]
		if d := m.SpanHistogram(p.name); d != nil {
			d.Show(time.Duration(p.to-p.from), trace, at)
		}
	}
}
