package rules

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/internal/text"
	"sluice/server/report"
	"sluice/tracing/metrics"
)

// minute is a report whose members have each given an account of the same minute.
type minute struct {
	*cluster
	status status
	cause  *diagnosis
	timed  metrics.Timing // the calls that can be slow
	usual  float64
	counts []*report.Minute
	paused map[string]float64 // the longest pause, by member name
}

// Harms returns what the clients have suffered in the minute of a report. usual is the mean time of a call in earlier
// minutes, or 0. Each member is the authority on its own calls, so any member may judge them at any time.
func Harms(r report.Report, usual float64) (found []report.Trouble) {
	m := minute{status: status{r.Cluster}, usual: usual, paused: map[string]float64{}}
	members := membersOf(r, report.Report{})
	for i, member := range members {
		t := r.Tuning[member.ID]
		if t == nil || t.Minute == nil {
			members[i].Calls = nil
			continue
		}
		m.counts, m.timed = append(m.counts, t.Minute), m.timed.Add(t.Minute.Counters.Requests(), 1)
		if c := &t.Minute.Counters; !c.StarvedWhilePaused() {
			m.paused[member.Name] = max(m.paused[member.Name], c.Paused.Mean(), c.Calls.Total(calls.Paused).Longest())
		}
	}
	m.cluster = newCluster(members)
	m.hasLeader = true // the faults say so if there is none
	m.rank()
	m.cause = m.cluster.cause()
	for _, rule := range table.harms {
		found = append(found, rule(m)...)
	}
	return found
}

// pauses reports the members that did not run for a second or more.
func (m minute) pauses() []report.Trouble {
	var names []string
	var longest float64
	for _, name := range slices.Sorted(maps.Keys(m.paused)) {
		if m.paused[name] >= 1 {
			names, longest = append(names, name), max(longest, m.paused[name])
		}
	}
	if names == nil {
		return nil
	}
	return []report.Trouble{{
		Level: condition.Warn, Cause: cause.Pause, Members: names, Rank: report.Stopped,
		Text: fmt.Sprintf("%s did not run for %s.", text.List(names), calls.Duration(longest)),
	}}
}

// errorsMin is the number of errors from which they are more than somebody's mistakes.
const errorsMin = 3

// errorLevel is Bad if a tenth of the calls have had an error.
func (m minute) errorLevel(errors float64) condition.Level {
	if errors >= max(errorsMin, m.record.Count/10) {
		return condition.Bad
	}
	return condition.Warn
}

// affecting returns a trouble about errors, with the client that has got a good part of them.
func (m minute) affecting(t report.Trouble, errors float64) []report.Trouble {
	if s := m.mostErrors(); 4*s.Amount >= errors {
		t.Client, t.Prefix, t.Role = calls.Named(s.User, s.Host).String(), quotePrefix(s.Prefix), report.Affected
	}
	return []report.Trouble{t}
}

func quotePrefix(prefix string) string {
	if prefix == "" {
		return ""
	}
	return strconv.Quote(prefix)
}

func (m minute) refusals() []report.Trouble {
	refused := m.record.Total(calls.RefusedFor)
	for _, g := range m.record.Reasons {
		if g.Name == string(calls.ReadLimit) && g.Count > refused.Count {
			refused = g
		}
	}
	if refused.Count < errorsMin {
		return nil
	}
	t := report.Trouble{
		Level: m.errorLevel(refused.Count), Cause: cause.Setting, Rank: report.Errors,
		Text: "Calls were refused: " + refused.Name + ".",
	}
	byRule := refused.Name == string(calls.ReadLimit)
	if d := m.refusalsFrom(1); d != nil {
		t.Text += " " + d.title()
		byRule = byRule || d.setting == SharesSetting
	}
	if rule := m.mostErrors().Rule; byRule && strings.HasPrefix(rule, "user=") { // any other names a key
		t.Text += " The rule is " + text.Printable(rule) + "."
	}
	return m.affecting(t, refused.Count)
}

func (m minute) rejections() []report.Trouble {
	rejected, many := calls.ManyRejected(m.record)
	const ownErrorsMin = 10 // other clients' calls must not hide that one client is locked out
	worst := m.mostErrors()
	lockedOut := worst.Amount >= max(ownErrorsMin, worst.Calls/2) && rejected.Count >= 0.9*worst.Amount
	many = many || lockedOut
	if !many || rejected.Name == string(calls.ReadLimit) {
		return nil
	}
	t := report.Trouble{
		Level: condition.Warn, Cause: report.Rejections, Rank: report.Errors,
		Text: "Many attempts were rejected: " + rejected.Name + ".",
	}
	if names := m.called(calls.Rejected); len(names) == 1 && m.serving() > 1 {
		t.Text += " Only " + names[0] + " rejected any."
	}
	if by := m.compactor(); by != "" && rejected.Name == string(calls.Compacted) {
		t.Text += " The history was compacted by " + by + "."
	}
	return m.affecting(t, rejected.Count)
}

// compactor returns the client of the minute's last compaction, or "".
func (m minute) compactor() string {
	var last event.Event
	for _, counts := range m.counts {
		for _, e := range counts.Events {
			if e.Kind == event.Compaction && e.Client != "" && e.At.After(last.At) {
				last = e
			}
		}
	}
	return last.Client
}

// delays reports calls that failed or were slow, with their cause if that is certain.
func (m minute) delays() []report.Trouble {
	const feltShare, slowerSeconds = 0.01, 5e-3
	slow, failed, d := m.record.Total(calls.Slow), m.record.Total(calls.Failed), m.cause
	// A client's own short timeout can be anybody's mistake, and only a delay explains it.
	timeouts := failed.Name == "CANCELLED" || failed.Name == "DEADLINE_EXCEEDED"
	delayed := slow.Count > 0 || timeouts
	known := !d.foundNoLimit() && !d.unsure
	t := report.Trouble{Level: condition.Warn, Cause: cause.Unknown, Rank: report.Unexplained}
	switch {
	case failed.Count >= errorsMin, failed.Count > 0 && (!timeouts || slow.Count > 0):
		t.Level = m.errorLevel(failed.Count)
		t.Text = fmt.Sprintf("Calls to %s failed, mostly with %s.", text.List(m.called(calls.Failed)), failed.Name)
		known = known && (delayed || d.kind == cause.Leader || d.restart)
	case slow.Seconds >= 1 && (slow.Count >= feltShare*m.timed.Count || slow.Longest() > 2*StuckAbove.Seconds()):
		t.Text = fmt.Sprintf("Calls to %s were slow, for no clear reason.", text.List(m.called(calls.Slow)))
	case d.concern == report.UnfeltDisk:
		t.Rank, t.Cause, t.Members, t.Text = report.Impaired, cause.Disk, d.members, d.title()
		return []report.Trouble{t}
	case known && m.timed.Count > 0 && (d.client != "" || d.kind == cause.Setting || d.kind == cause.Watchers ||
		m.usual > 0 && m.timed.Mean() > slowerRatio*m.usual+slowerSeconds):
		t.Rank = report.Limited
	default:
		return nil
	}
	if slow.Seconds >= 1 && 2*slow.Count >= m.timed.Count {
		t.Level = condition.Bad
	}
	if !known {
		return m.affecting(t, max(failed.Count, 1))
	}
	switch {
	case t.Rank == report.Limited || d.rare && d.kind != cause.Leader && failed.Count == 0:
	case d.kind == cause.Leader || d.kind == cause.Pause || d.kind == cause.Network || d.kind == cause.Unknown:
		t.Rank = report.Leaderless
	default:
		t.Rank = report.Explained
	}
	t.Cause, t.Members, t.Text = d.kind, d.members, d.title()
	t.Client, t.Prefix, t.Blamed = d.client, d.prefix, d.client != ""
	return []report.Trouble{t}
}

// called lists the members whose calls have had an outcome.
func (m minute) called(outcome calls.Outcome) (names []string) {
	for _, member := range m.members {
		if member.Calls != nil && member.Calls.Total(outcome).Count > 0 {
			names = append(names, member.Name)
		}
	}
	slices.Sort(names)
	return names
}

// serving counts the members that have had calls.
func (m minute) serving() (n int) {
	for _, counts := range m.counts {
		if counts.Counters.Calls.Count > 0 {
			n++
		}
	}
	return n
}
