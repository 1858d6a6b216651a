package incidents

import (
	"cmp"
	"slices"
	"time"

	"sluice/internal/cause"
	"sluice/internal/event"
	"sluice/server/report"
)

// These bound the lists of a Timeline.
const (
	pointsMax       = 360
	listedEventsMax = 500
)

// Timeline is the history of an interval. Its lists are in the order of time.
type Timeline struct {
	From      time.Time  `json:"from"`
	To        time.Time  `json:"to"`
	Incidents []Incident `json:"incidents"`
	// Gaps are the times of which no member has a record, after the first minute of Points.
	Gaps   []Span        `json:"gaps"`
	Events []event.Event `json:"events"`
	// EventsOmitted counts those beyond the limit. They are the oldest of the commonest kinds.
	EventsOmitted int `json:"events_omitted,omitempty"`
	// Points has the worst minute of each Step.
	Points  []Point   `json:"points"`
	Step    float64   `json:"step_s"`
	First   time.Time `json:"first,omitzero"`    // the first minute with a record
	Missing []string  `json:"missing,omitempty"` // the members that gave no history
}

// Span is some whole minutes. To is the end of the last one.
type Span struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// Incident is a series of minutes with the same trouble. Its Trouble is that of its worst minute.
type Incident struct {
	Span
	report.Trouble
	Worst  time.Time `json:"worst"`
	P99    float64   `json:"p99_us"` // of the minute in which it was highest
	Slow   float64   `json:"slow"`
	Failed float64   `json:"failed"`
	Reject float64   `json:"rejected"`
}

func newTimeline(q query, summaries []summary, hideKeys bool) *Timeline {
	t := &Timeline{From: q.From, To: q.To, Gaps: []Span{}, Points: []Point{}}
	events := eventsOf(summaries)
	minutes := slices.DeleteFunc(mergeMinutes(summaries, events), func(p Point) bool { return p.At.Before(q.From) })
	for i := range minutes {
		minutes[i] = minutes[i].forReader(hideKeys)
	}
	t.Incidents = incidentsOf(minutes)
	events = slices.DeleteFunc(events, func(e event.Event) bool {
		return e.At.Before(q.From) || e.At.After(q.To.Add(stepMin)) // another member's clock can be ahead
	})
	all := len(events)
	t.Events = event.Limit(events, listedEventsMax)
	t.EventsOmitted = all - len(t.Events)
	for i, e := range t.Events {
		t.Events[i] = e.ForReader(hideKeys)
	}
	step := time.Minute
	if len(minutes) > 0 {
		t.First = minutes[0].At
		step *= q.To.Sub(t.First)/(pointsMax*time.Minute) + 1
	}
	t.Step = step.Seconds()
	for i, m := range minutes {
		if last := len(t.Points) - 1; last < 0 || t.Points[last].At.Unix()/int64(t.Step) != m.At.Unix()/int64(t.Step) {
			t.Points = append(t.Points, m)
		} else if compareMinutes(m, t.Points[last]) > 0 {
			t.Points[last] = m
		}
		const closing = 5 * time.Second // a minute is stored just after its end
		gap := Span{m.At.Add(time.Minute), q.To.Add(-closing).Truncate(time.Minute)}
		if i+1 < len(minutes) {
			gap.To = minutes[i+1].At
		}
		if gap.To.After(gap.From) {
			t.Gaps = append(t.Gaps, gap)
		}
	}
	return t
}

func incidentsOf(minutes []Point) []Incident {
	list := []Incident{}
	var worst Point
	for _, m := range minutes {
		if m.Trouble == nil {
			continue
		}
		last := len(list) - 1
		if last < 0 || !list[last].To.Equal(m.At) || !continues(list[last].Trouble, *m.Trouble) {
			list, last, worst = append(list, Incident{Span: Span{From: m.At}}), last+1, m
		}
		if compareMinutes(m, worst) > 0 {
			worst = m
		}
		in, title := &list[last], *worst.Trouble
		saidMore := title.Client == "" && in.Client != "" || in.Role == report.Writer && title.Role != report.Writer
		if in.Rank > title.Rank || saidMore { // an earlier minute has the better title
			title, title.Level = in.Trouble, worst.Trouble.Level
		} else if m.Trouble.Rank > title.Rank {
			title, title.Level = *m.Trouble, worst.Trouble.Level
		}
		in.To, in.Trouble, in.Worst, in.P99 = m.At.Add(time.Minute), title, worst.At, max(in.P99, m.P99)
		in.Slow, in.Failed, in.Reject = in.Slow+m.Slow, in.Failed+m.Failed, in.Reject+m.Reject
	}
	return list
}

// continues reports whether two troubles are one incident. A member that is paused does not respond either.
func continues(a, b report.Trouble) bool {
	away := func(t report.Trouble) bool { return t.Cause == cause.Pause || t.Rank == report.Absent }
	if a.Rank == report.Errors {
		return a.Text == b.Text
	}
	return sameTrouble(a, b) || away(a) && away(b) && slices.Equal(a.Members, b.Members)
}

// eventID is equal for all reports of one event.
type eventID struct {
	at   int64
	text string
}

func identity(e event.Event) eventID {
	if e.Key != "" {
		return eventID{text: e.Key}
	}
	return eventID{e.At.UnixMilli(), e.Text}
}

// eventsOf returns each event of an interval once.
func eventsOf(summaries []summary) []event.Event {
	first := map[eventID]event.Event{}
	for _, s := range summaries {
		for _, e := range s.Events {
			if other, known := first[identity(e)]; known {
				e = other.Merge(e)
			}
			first[identity(e)] = e
		}
	}
	events := []event.Event{}
	for _, e := range first {
		e.Key = ""
		events = append(events, e)
	}
	slices.SortFunc(events, func(a, b event.Event) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Text, b.Text)) })
	return events
}
