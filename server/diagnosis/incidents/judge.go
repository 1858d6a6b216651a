package incidents

import (
	"cmp"
	"slices"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/server/diagnosis/advice"
	"sluice/server/diagnosis/findings"
	"sluice/server/diagnosis/statuspage"
	"sluice/server/internal/loads"
)

// look is a status with its advice, and what the clients had experienced in the minute until then.
type look struct {
	cluster *statuspage.Cluster
	keyed   advice.Advice // cluster.Advice, for a reader who may see keys
	harm    float64       // the seconds of slow calls, with one more for each error; negative if it is the previous minute's
}

// findingLevel returns the level of the gravest finding. One delay that is only a warning makes no incident: the calls
// show whether it mattered.
func findingLevel(found []findings.Finding) condition.Level {
	for _, f := range found { // the gravest is first
		passing := f.Level == condition.Warn && f.Kind == condition.Slow
		if !passing && findings.NeedsAttention([]findings.Finding{f}, nil) {
			return f.Level
		}
	}
	return ""
}

// callLevel judges the calls of a minute. usual is the mean time of a call in earlier minutes, or 0.
func callLevel(record calls.Record, timed advice.Timing, a advice.Advice, usual float64) condition.Level {
	const (
		errorsMin     = 3
		badShare      = 0.1
		feltShare     = 0.01
		slowerRatio   = 3
		slowerSeconds = 5e-3
	)
	slow, errors := record.Total(calls.Slow), record.Total(calls.Failed).Count+record.Total(calls.Refused).Count
	_, rejected := calls.ManyRejected(record)
	named := !advice.AllClear(a) && !a.Unsure && timed.Count > 0
	mean := ratio(timed.Seconds, timed.Count)
	switch {
	case errors >= max(errorsMin, badShare*record.Count), slow.Seconds >= 1 && slow.Count >= 5*badShare*timed.Count:
		return condition.Bad
	case errors >= errorsMin, rejected, a.Concern == advice.UnfeltDisk,
		slow.Seconds >= 1 && (slow.Count >= feltShare*timed.Count || slow.Longest() > 2*findings.StuckAbove.Seconds()),
		named && (a.Client != "" || a.Bottleneck == advice.Setting || a.Bottleneck == advice.Watchers),
		named && usual > 0 && mean > slowerRatio*usual+slowerSeconds:
		return condition.Warn
	}
	return ""
}

func graver(a, b condition.Level) condition.Level {
	if a == "" || b == condition.Bad {
		return b
	}
	return a
}

// The ranks order looks by how much they have to say.
const (
	rankClear = iota
	rankWarning
	rankUnsure
	rankCause
	rankFault // a problem that is more than a sign of delay, such as a member that is down
)

func (l *look) rank() int {
	a := l.cluster.Advice
	switch {
	case slices.ContainsFunc(l.cluster.Findings, isFault):
		return rankFault
	case !advice.AllClear(*a) && !a.Unsure:
		return rankCause
	case !advice.AllClear(*a) && l.harm != 0:
		return rankUnsure
	case len(l.cluster.Findings) > 0:
		return rankWarning
	}
	return rankClear
}

func isFault(f findings.Finding) bool {
	return f.Level == condition.Bad && f.Kind != condition.Slow && f.Kind != condition.FullMailbox
}

// explainsMore reports whether a look should replace an earlier one of its minute. The later look knows more, but an
// earlier one has seen the cause while it lasted, and before an operator changed anything.
func (l *look) explainsMore(earlier *look) bool {
	rank, was := l.rank(), earlier.rank()
	now, then := l.cluster.Advice, earlier.cluster.Advice
	switch {
	case rank > was:
		return true
	case rank < rankUnsure:
		return rank == was
	case was == rankFault:
		return rank == was && l.harm > 2*earlier.harm
	case rank < was:
		return l.harm > 10*earlier.harm+1
	case l.harm > 4*earlier.harm+1:
		return true
	case l.cluster.At.Sub(earlier.cluster.At).Seconds() > now.Seconds+now.Ended:
		return false // a new setting or leader has restarted the measurement since
	}
	return now.Ended == 0 || l.harm == 0 && now.Bottleneck != then.Bottleneck
}

// trouble describes a minute of some level by its look and its heaviest clients.
func (l *look) trouble(level condition.Level, top loads.Report) *Trouble {
	if level == "" {
		return nil
	}
	a := l.cluster.Advice
	t := &Trouble{
		Level: level, Cause: cmp.Or(string(a.Finding), string(a.Concern), string(a.Bottleneck)), Members: a.Members,
		Text: cmp.Or(a.Headline, advice.FirstSentence(a.Summary)),
	}
	if a.Finding != "" {
		t.Text = advice.FirstSentence(a.Summary)
		if !advice.AllClear(*a) && a.Headline != "" {
			t.Text += " " + a.Headline
		}
	}
	if a.Client != "" {
		t.Client, t.Prefix, t.Blamed = a.Client, l.keyed.Prefix, true
		return t
	}
	if rows := top.Users.Rows; len(rows) > 0 {
		t.Client = "the user " + rows[0].Name
	} else if rows := top.Hosts.Rows; len(rows) > 0 {
		t.Client = rows[0].Name
	}
	if rows := top.Prefixes.Rows; len(rows) > 0 {
		t.Prefix = rows[0].Name
	}
	return t
}

// findingsMax bounds the findings of a minute.
const findingsMax = 8

func sameFinding(a, b findings.Finding) bool { return a.Kind == b.Kind && a.Member == b.Member }

// addFindings returns the gravest of each kind and member, the most serious first.
func addFindings(kept, found []findings.Finding) []findings.Finding {
	var all []condition.Condition
	for _, f := range slices.Concat(kept, found) {
		all = append(all, condition.Condition(f))
	}
	condition.Sort(all)
	merged := []findings.Finding{}
	for _, f := range findings.From(all) {
		if !slices.ContainsFunc(merged, func(other findings.Finding) bool { return sameFinding(f, other) }) {
			merged = append(merged, f)
		}
	}
	return merged[:min(len(merged), findingsMax)]
}
