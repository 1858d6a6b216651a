package tracer

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/tracing"
	"sluice/tracing/metrics"
)

// keep is why a request is told of.
type keep uint8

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

// drop is the reason why a request or a part of its trace is not exported. Package metrics explains each.
type drop = tracing.Drop

const (
	dropNone drop = iota
	dropBudget
	dropRate
	dropMailbox
	dropStamps
	dropQueue
	dropAsk
	dropFault
	drops
)

var dropNames = [drops]string{
	"", metrics.TraceBudget, metrics.TraceRate, "mailbox", "stamps", metrics.TraceQueue, "ask", "fault",
}

// blameUnexamined counts the slow requests that got no verdict, because of the rate limit or the budget.
const blameUnexamined = "unexamined"

// counters holds the Tracer's series, resolved once because requests update them.
type counters struct {
	kept             [keeps]prometheus.Counter
	drops, requests  [drops]prometheus.Counter
	answered, failed prometheus.Counter
	surveySkipped    prometheus.Counter

	unexaminedCount, unexaminedSeconds prometheus.Counter
}

func newCounters(m *metrics.TraceMetrics) counters {
	c := counters{answered: m.Asked.WithLabelValues("answered"), failed: m.Asked.WithLabelValues("failed")}
	for k := keepSampled; k < keeps; k++ {
		c.kept[k] = m.Kept.WithLabelValues(k.String())
	}
	for d := dropBudget; d < drops; d++ {
		c.drops[d] = m.Dropped.WithLabelValues(dropNames[d])
		if m.Requests != nil { // a program may supply only the older counters
			c.requests[d] = m.Requests.WithLabelValues(dropNames[d])
		}
	}
	c.surveySkipped = (*metrics.TraceMetrics)(m).SurveySkipped()
	c.unexaminedCount = m.Slow.WithLabelValues(blameUnexamined, "")
	c.unexaminedSeconds = m.SlowSeconds.WithLabelValues(blameUnexamined, "")
	return c
}

// droppedPart counts one part of a trace. own says that it is a request of this member that was to be exported.
func (c *counters) droppedPart(why drop, own bool) {
	c.drops[why].Inc()
	if own && c.requests[why] != nil {
		c.requests[why].Inc()
	}
}

func (c *counters) unexamined(took time.Duration) {
	c.unexaminedCount.Inc()
	c.unexaminedSeconds.Add(took.Seconds())
}

func (c *counters) asked(n int, answered bool) {
	if answered {
		c.answered.Add(float64(n))
	} else {
		c.failed.Add(float64(n))
	}
}

// addExemplars links the histogram buckets that counted a request to its trace.
func addExemplars(to *metrics.TraceMetrics, trip *tracing.Trip, pieces []piece, wall int64) {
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
