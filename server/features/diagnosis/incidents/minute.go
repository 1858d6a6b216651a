package incidents

import (
	"cmp"
	"regexp"
	"strconv"
	"sync"
	"time"

	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/internal/loads"
	"sluice/internal/steps"
	"sluice/server/report"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

// The JSON keys of this file's types are stored, and are a peer protocol.

// Point is the summary of a minute, as one member has seen it. It covers the members that were counted.
type Point struct {
	At      time.Time `json:"at"`               // the start of the minute
	Covered float64   `json:"covered_s"`        // the seconds that were counted, summed over the members
	Reads   float64   `json:"reads,omitempty"`  // per second: the calls that did not go through the log
	Writes  float64   `json:"writes,omitempty"` // per second
	P50     float64   `json:"p50_us,omitempty"` // accurate to a factor of two
	P99     float64   `json:"p99_us,omitempty"` // likewise
	Slow    float64   `json:"slow,omitempty"`   // calls
	Failed  float64   `json:"failed,omitempty"` // calls that failed or were refused
	Reject  float64   `json:"rejected,omitempty"`
	Rank    int       `json:"rank,omitempty"`     // higher if the advice has more to say; see look.rank
	Judged  int       `json:"judged_s,omitempty"` // the second of the minute in which the advice was given
	// Trouble is the minute's title. It is nil unless the minute is part of an incident.
	Trouble *report.Trouble `json:"trouble,omitempty"`
}

// summary is the part of a stored minute that a list needs.
type summary struct {
	Point
	Events []event.Event `json:"events,omitempty"`
	// Others follow Point.Trouble. One of them is the title if that turns out to be a planned restart.
	Others []report.Trouble `json:"others,omitempty"`
	// Whole says that every member has given its account of the whole minute. Otherwise, Parts has those that were given.
	Whole bool   `json:"whole,omitempty"`
	Parts []part `json:"parts,omitempty"`
}

// part is what one run of one member has counted. The member is the only source, so the longest part is the best.
type part struct {
	Member    string   `json:"member"`
	Run       int64    `json:"run"`
	Covered   float64  `json:"covered_s"`
	Reads     float64  `json:"reads,omitempty"` // calls
	Writes    float64  `json:"writes,omitempty"`
	Slow      float64  `json:"slow,omitempty"`
	Failed    float64  `json:"failed,omitempty"`
	Reject    float64  `json:"rejected,omitempty"`
	Latencies []uint64 `json:"latencies,omitempty"` // a metrics.Histogram without its trailing zeros
}

// count sets the figures of p from the members' parts.
func (p *Point) count(parts []part) {
	var latencies metrics.Histogram
	covered := map[string]float64{}
	*p = Point{At: p.At, Rank: p.Rank, Judged: p.Judged, Trouble: p.Trouble}
	for _, part := range parts {
		covered[part.Member] += part.Covered
	}
	for _, part := range parts {
		var h metrics.Histogram
		copy(h[:], part.Latencies)
		latencies, p.Covered = latencies.Add(h), p.Covered+part.Covered
		p.Reads += counters.Ratio(part.Reads, covered[part.Member])
		p.Writes += counters.Ratio(part.Writes, covered[part.Member])
		p.Slow, p.Failed, p.Reject = p.Slow+part.Slow, p.Failed+part.Failed, p.Reject+part.Reject
	}
	p.P50, p.P99 = latencies.Quantile(0.5), latencies.Quantile(0.99)
	round(&p.Covered, &p.Reads, &p.Writes, &p.P50, &p.P99)
}

// Minute is all that is known of a minute.
type Minute struct {
	Point
	Detail
	Events []event.Event `json:"events,omitempty"`
}

// Detail is the part of a stored minute that is read only on request.
type Detail struct {
	SeenBy      string                `json:"seen_by"`
	JudgedAt    time.Time             `json:"judged_at"` // when the advice was given; it covers the minute before
	Advice      report.Advice         `json:"advice"`
	KeyedAdvice *report.Advice        `json:"keyed_advice,omitempty"` // stored only, if Advice leaves out a prefix
	Findings    []condition.Condition `json:"findings"`               // that held at any look
	Members     []MemberMinute        `json:"members"`
	MeanRequest *steps.Request        `json:"mean_request,omitempty"`
	Top         loads.Report          `json:"top"`
	Slowest     []tracer.Record       `json:"slowest,omitempty"`
}

// MemberMinute is one member's part of a minute.
type MemberMinute struct {
	Name    string  `json:"name"`
	Leader  bool    `json:"leader,omitempty"` // at JudgedAt
	Covered float64 `json:"covered_s"`        // 0 if it gave no figures
	Reads   float64 `json:"reads,omitempty"`
	Writes  float64 `json:"writes,omitempty"`
	P99     float64 `json:"p99_us,omitempty"`
	Sync    float64 `json:"sync_us,omitempty"` // the mean write and sync of its log
	Stages  []Stage `json:"stages,omitempty"`
}

// Stage is the mean state of a stage that had work.
type Stage struct {
	Name    string  `json:"name"`
	Busy    float64 `json:"busy"`       // share of the time
	Service float64 `json:"service_us"` // for a batch
	Wait    float64 `json:"wait_us"`    // of a message in its mailboxes
	Queue   float64 `json:"queue"`      // messages in its mailboxes
}

// gravity orders levels. It is 0 without trouble.
func gravity(t *report.Trouble) int {
	if t == nil {
		return 0
	}
	return map[condition.Level]int{condition.Warn: 1, condition.Bad: 2}[t.Level]
}

// compareMinutes orders different minutes by how bad they were.
func compareMinutes(a, b Point) int {
	return cmp.Or(cmp.Compare(gravity(a.Trouble), gravity(b.Trouble)), cmp.Compare(a.Failed, b.Failed),
		cmp.Compare(a.Slow, b.Slow), cmp.Compare(a.P99, b.P99))
}

// forReader returns the point for a reader who may or may not see keys.
func (p Point) forReader(hideKeys bool) Point {
	if p.Trouble != nil {
		p.Trouble = new(*p.Trouble)
		p.Trouble.Text = undated(p.Trouble.Text)
		if hideKeys {
			p.Trouble.Prefix = ""
		}
	}
	return p
}

// ages matches the phrases that were true only when a text was written.
var ages = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`,? ?(most recently )?[\d.]+ (s|min) ago`)
})

func undated(text string) string { return ages().ReplaceAllString(text, "") }

// forReader is like Point.forReader. It also restores what is not stored.
func (m Minute) forReader(hideKeys bool) Minute {
	m.Point = m.Point.forReader(hideKeys)
	if hideKeys {
		m.Top.Prefixes = m.Top.Prefixes.Trim(0)
	} else if m.KeyedAdvice != nil {
		m.Advice = *m.KeyedAdvice
	}
	m.KeyedAdvice = nil
	a := &m.Advice
	a.Summary, a.Headline = undated(a.Summary), undated(a.Headline)
	for i := range a.Evidence {
		a.Evidence[i] = undated(a.Evidence[i])
	}
	for i := range m.Findings {
		m.Findings[i].Text = undated(m.Findings[i].Text)
	}
	if m.MeanRequest != nil {
		for i, part := range m.MeanRequest.Parts {
			m.MeanRequest.Parts[i].Step = steps.Of(part.Name)
		}
	}
	return m
}

// round keeps three digits of each number, because further ones would take most of the disk space.
func round(numbers ...*float64) { roundTo(3, numbers...) }

func roundTo(digits int, numbers ...*float64) {
	for _, n := range numbers {
		*n, _ = strconv.ParseFloat(strconv.FormatFloat(*n, 'g', digits, 64), 64) // it reads what it has written
	}
}
