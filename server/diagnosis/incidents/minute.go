package incidents

import (
	"cmp"
	"strconv"
	"time"

	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/internal/steps"
	"sluice/server/diagnosis/advice"
	"sluice/server/diagnosis/findings"
	"sluice/server/internal/loads"
	"sluice/tracing"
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
	Trouble *Trouble  `json:"trouble,omitempty"`  // nil unless the minute is part of an incident
}

// Trouble says what was wrong in a minute.
type Trouble struct {
	Level   condition.Level `json:"level"`
	Cause   string          `json:"cause"`             // the kind of a finding, or the advice's bottleneck
	Members []string        `json:"members,omitempty"` // where the cause was
	Text    string          `json:"text"`
	// Client has caused the most load, unless it is Blamed: then the advice has found that it delayed the others.
	Client string `json:"client,omitempty"`
	Prefix string `json:"prefix,omitempty"` // likewise; empty if the caller may not see keys
	Blamed bool   `json:"blamed,omitempty"`
}

// summary is the part of a stored minute that a list needs.
type summary struct {
	Point
	Events []event.Event `json:"events,omitempty"`
}

// Minute is all that is known of a minute.
type Minute struct {
	Point
	Detail
}

// Detail is the part of a stored minute that is read only on request.
type Detail struct {
	SeenBy      string             `json:"seen_by"`
	JudgedAt    time.Time          `json:"judged_at"` // when the advice was given; it covers the minute before
	Advice      advice.Advice      `json:"advice"`
	KeyedAdvice *advice.Advice     `json:"keyed_advice,omitempty"` // stored only, if Advice leaves out a prefix
	Findings    []findings.Finding `json:"findings"`               // that held at any look
	Members     []MemberMinute     `json:"members"`
	MeanRequest *steps.Request     `json:"mean_request,omitempty"`
	Top         loads.Report       `json:"top"`
	Slowest     []tracing.Record   `json:"slowest,omitempty"`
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
func (t *Trouble) gravity() int {
	if t == nil {
		return 0
	}
	return map[condition.Level]int{condition.Warn: 1, condition.Bad: 2}[t.Level]
}

// compareViews prefers the graver view of a minute, then a much more complete one, and then the one that says more. Of
// equal views, the earliest is that of a member whose own clients felt the cause.
func compareViews(a, b Point) int {
	covered := 0
	if min(a.Covered, b.Covered) < 0.75*max(a.Covered, b.Covered) {
		covered = cmp.Compare(a.Covered, b.Covered)
	}
	return cmp.Or(cmp.Compare(a.Trouble.gravity(), b.Trouble.gravity()), covered, cmp.Compare(a.Rank, b.Rank),
		cmp.Compare(b.Judged, a.Judged), cmp.Compare(a.Slow+a.Failed, b.Slow+b.Failed), cmp.Compare(a.P99, b.P99),
		cmp.Compare(a.Covered, b.Covered))
}

// compareMinutes orders different minutes by how bad they were.
func compareMinutes(a, b Point) int {
	return cmp.Or(cmp.Compare(a.Trouble.gravity(), b.Trouble.gravity()), cmp.Compare(a.Failed, b.Failed),
		cmp.Compare(a.Slow, b.Slow), cmp.Compare(a.P99, b.P99))
}

// forReader returns the point for a reader who may or may not see keys.
func (p Point) forReader(hideKeys bool) Point {
	if hideKeys && p.Trouble != nil {
		p.Trouble = new(*p.Trouble)
		p.Trouble.Prefix = ""
	}
	return p
}

// forReader is like Point.forReader. It also restores what is not stored.
func (m Minute) forReader(hideKeys bool) Minute {
	m.Point = m.Point.forReader(hideKeys)
	if hideKeys {
		m.Top.Prefixes = m.Top.Prefixes.Trim(0)
	} else if m.KeyedAdvice != nil {
		m.Advice = *m.KeyedAdvice
	}
	m.KeyedAdvice = nil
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

func ratio(a, b float64) float64 {
	if b <= 0 {
		return 0
	}
	return a / b
}
