package incidents

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice/internal/cause"
	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/report"
)

const (
	// plannedMax is how long a member may be away after it has announced its stop, or after it was added.
	plannedMax = 5 * time.Minute
	// rejoinMax is how long it may then take to connect and catch up.
	rejoinMax = 30 * time.Second
	// handoverMax is how long the others may lack a leader when it stops.
	handoverMax = 15 * time.Second
)

// mergeMinutes combines the members' views of each minute. It returns the minutes in the order of time. Each has the
// Rank and Judged of the view whose trouble is its title.
func mergeMinutes(summaries []summary, events []event.Event) (minutes []Point) {
	views := map[int64][]summary{}
	for _, s := range summaries {
		if !s.At.IsZero() {
			views[s.At.Unix()] = append(views[s.At.Unix()], s)
		}
	}
	planned, apparent := plannedAbsences(events), apparentAbsences(summaries)
	var before []report.Trouble
	for _, at := range slices.Sorted(maps.Keys(views)) {
		if views[at-60] == nil {
			before = nil
		}
		var p Point
		p, before = mergeViews(views[at], planned, apparent, before)
		minutes = append(minutes, p)
	}
	return minutes
}

// mergeViews also returns all troubles of the minute. before has those of the previous one.
func mergeViews(
	views []summary, planned, apparent []absence, before []report.Trouble,
) (p Point, troubles []report.Trouble) {
	slices.SortStableFunc(views, func(a, b summary) int { // the earliest look is by a member whose clients felt the cause
		return cmp.Or(cmp.Compare(b.Rank, a.Rank), cmp.Compare(a.Judged, b.Judged))
	})
	p = countViews(views)
	p.Rank, p.Judged, p.Trouble = views[0].Rank, views[0].Judged, nil
	level, best := condition.Warn, report.Rank(-1)
	for _, v := range views {
		for _, t := range v.troubles() {
			explains := func(a absence) bool { return a.explains(t, p.At) }
			if p.Failed == 0 && slices.ContainsFunc(planned, explains) ||
				t.Rank == report.Absent && slices.ContainsFunc(apparent, explains) {
				continue
			}
			rank := t.Rank
			continues := slices.ContainsFunc(before, func(old report.Trouble) bool { return sameTrouble(old, t) })
			if continues && (rank == report.Absent || rank == report.Disconnected) { // it must not hide a new incident
				rank = report.Errors - 1
			}
			if t.Level == condition.Bad {
				level = t.Level
			}
			troubles = append(troubles, t)
			if rank > best {
				best, p.Trouble, p.Rank, p.Judged = rank, &t, v.Rank, v.Judged
			}
		}
	}
	if p.Trouble != nil {
		p.Trouble.Level, p.Trouble.Seen = level, nil
	}
	return p, troubles
}

func (s summary) troubles() []report.Trouble {
	if s.Trouble == nil {
		return nil
	}
	return append([]report.Trouble{*s.Trouble}, s.Others...)
}

// countViews returns the figures of a minute, from the longest account that each run of each member has given.
func countViews(views []summary) Point {
	var parts []part
	for _, v := range views {
		if v.Whole {
			return v.Point
		}
		for _, p := range v.Parts {
			i := slices.IndexFunc(parts, func(other part) bool { return other.Member == p.Member && other.Run == p.Run })
			if i < 0 {
				parts = append(parts, p)
			} else if p.Covered > parts[i].Covered {
				parts[i] = p
			}
		}
	}
	sum := Point{At: views[0].At}
	sum.count(parts)
	for _, v := range views {
		if v.Parts == nil && v.Covered > sum.Covered { // 0.11.0 has stored no parts
			sum = v.Point
		}
	}
	return sum
}

// absence is a time in which a member is expected to be away, or a moment in which it leaves or returns.
type absence struct {
	member   string // "" for such a moment, which may delay the whole cluster
	from, to time.Time
}

// plannedAbsences finds the orderly stops, the new members, and the starts that replace etcd. events are sorted.
func plannedAbsences(events []event.Event) (list []absence) {
	for _, e := range events {
		if name, stops := strings.CutSuffix(e.Text, " is stopping."); stops && e.Kind == event.Stop {
			e.Planned = name
		}
		before := e.At.Add(-2 * time.Second)
		for i, a := range list {
			if e.Kind == event.Start && strings.HasPrefix(e.Text, a.member+" started ") && e.At.Before(a.to) {
				list[i].to = e.At.Add(rejoinMax)
				list = append(list, absence{"", before, list[i].to})
			} else if e.Text == a.member+" cannot start." && e.At.Before(a.to) {
				list[i].to = e.At
			}
		}
		switch {
		case e.Planned == "":
		case e.Kind == event.Start: // etcd has not announced its stop
			list = append(list, absence{e.Planned, e.At.Add(-plannedMax), e.At.Add(rejoinMax)},
				absence{"", e.At.Add(-time.Minute), e.At.Add(rejoinMax)})
		default:
			list = append(list, absence{e.Planned, before, e.At.Add(plannedMax)},
				absence{"", before, e.At.Add(handoverMax)})
		}
	}
	return list
}

// apparentAbsences finds the lasting breaks of links. Each end seems absent to the other until a third member reports
// the link, which takes some seconds.
func apparentAbsences(summaries []summary) (list []absence) {
	const lastingMin, noticeMax, healMax = 4, 10, 5 // seconds
	for _, s := range summaries {
		second := func(n int) time.Time { return s.At.Add(time.Duration(n) * time.Second) }
		for _, t := range s.troubles() {
			if t.Rank != report.Disconnected || len(t.Seen) != 2 || t.Seen[1]-t.Seen[0] < lastingMin {
				continue
			}
			for _, end := range t.Members {
				list = append(list, absence{end, second(t.Seen[0] - noticeMax), second(t.Seen[1] + healMax)})
			}
		}
	}
	return list
}

// explains reports whether a trouble of a minute is what the absence would cause.
func (a absence) explains(t report.Trouble, minute time.Time) bool {
	first, last := minute, minute.Add(time.Minute)
	during := first.Before(a.to) && last.After(a.from)
	if len(t.Seen) == 2 {
		first, last = minute.Add(time.Duration(t.Seen[0])*time.Second), minute.Add(time.Duration(t.Seen[1])*time.Second)
		during = !first.Before(a.from) && !last.After(a.to)
	}
	switch t.Cause {
	case string(condition.Unreachable), string(condition.Link), string(condition.Behind), cause.Pause, cause.Network:
		return during && slices.Contains(t.Members, a.member)
	case cause.Leader, string(condition.NoLeader), cause.Unknown, string(condition.Slow), string(condition.FullMailbox):
		return during && a.member == ""
	}
	return false
}

// mergeDetails returns the view of a minute that has its title, or else the fullest one, with each member's longest
// account. summaries are those of the minutes around it.
func mergeDetails(views []Minute, summaries []summary) Minute {
	point := views[0].Point
	for _, p := range mergeMinutes(summaries, eventsOf(summaries)) {
		if p.At.Equal(point.At) {
			point = p
		}
	}
	fit := func(v Minute) float64 {
		if point.Trouble == nil || v.Rank == point.Rank && v.Judged == point.Judged {
			return v.Covered
		}
		return -1
	}
	m := slices.MaxFunc(views, func(a, b Minute) int { return cmp.Compare(fit(a), fit(b)) })
	m.Point = point
	for _, v := range views {
		m.Slowest = statuspage.Slowest(append(m.Slowest, v.Slowest...))
		for _, other := range v.Members {
			i := slices.IndexFunc(m.Members, func(shown MemberMinute) bool { return shown.Name == other.Name })
			if i >= 0 && other.Covered > m.Members[i].Covered {
				other.Leader = m.Members[i].Leader
				m.Members[i] = other
			}
		}
	}
	return m
}
