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

// rank orders looks by how much their advice has to say.
func (l *look) rank() int {
	a := l.cluster.Advice
	switch {
	case findingLevel(l.cluster.Findings) == condition.Bad:
		return 4
	case !advice.AllClear(*a) && !a.Unsure:
		return 3
	case !advice.AllClear(*a):
		return 2
	case len(l.cluster.Findings) > 0:
		return 1
	}
	return 0
}

// explainsMore reports whether a look should replace an earlier one of its minute. The later look knows more, but an
// earlier one has seen the cause while it lasted.
func (l *look) explainsMore(earlier *look) bool {
	switch {
	case earlier == nil:
		return true
	case l.rank() < 2 || earlier.rank() == 4:
		return l.rank() > earlier.rank() || l.rank() == earlier.rank() && (l.rank() < 2 || l.harm > 2*earlier.harm)
	case l.harm > 4*earlier.harm+1:
		return true
	case l.rank() != earlier.rank():
		return l.rank() > earlier.rank()
	}
	return l.harm > 1.5*earlier.harm || l.harm == 0 && l.cluster.Advice.Ended == 0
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
