package rules

import (
	"cmp"
	"slices"
	"strings"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/internal/loads"
	"sluice/internal/text"
	"sluice/server/report"
)

// ranks has the kinds of findings that clients can feel. All others are report.Standing.
var ranks = map[condition.Kind]report.Rank{
	condition.Fenced: report.Stopped, condition.Alarm: report.Stopped, condition.PeerURL: report.Stopped,
	condition.Unreachable: report.Absent, condition.Repairing: report.Absent, condition.Link: report.Disconnected,
	condition.NoLeader: report.Leaderless,
	condition.Stalled:  report.Impaired, condition.Behind: report.Impaired, condition.Volume: report.Impaired,
	condition.Restarts: report.Impaired, condition.Lockout: report.Impaired, condition.ChangedValue: report.Impaired,
	condition.Connections: report.Impaired, condition.Undelivered: report.Explained,
	condition.Slow: report.Symptom, condition.FullMailbox: report.Symptom, condition.Rejecting: report.Symptom,
	condition.Watchers: report.Symptom, condition.Elections: report.Symptom,
}

// Witnessed returns the findings that the member whose view it is can vouch for. If it reaches no majority, its own
// network may be the fault. So it accuses only the members whose machines have refused the connection.
func Witnessed(c *report.Cluster) []condition.Condition {
	var unreached []string
	voters, reached := 0, 0
	for _, m := range c.Members {
		absent := slices.ContainsFunc(c.Findings, func(f condition.Condition) bool {
			return f.Kind == condition.Unreachable && f.Member == m.ID
		})
		if absent && m.Failure != "connection refused" {
			unreached = append(unreached, m.ID)
		} else if !m.Learner {
			reached++
		}
		if !m.Learner {
			voters++
		}
	}
	if 2*reached > voters {
		return c.Findings
	}
	found := slices.DeleteFunc(slices.Clone(c.Findings), func(f condition.Condition) bool {
		return f.Kind == condition.Unreachable && slices.Contains(unreached, f.Member) || f.Kind == condition.NoLeader
	})
	how := "does not reach a majority of the members"
	if !slices.ContainsFunc(c.Members, func(m report.Member) bool { return m.Failure != "" }) {
		how += " although it is connected to them, as when the network drops large packets or all of them"
	}
	return slices.Insert(found, 0, condition.NoLeader.Bad("%s %s.", status{c}.self().Title(), how).See("lost-quorum"))
}

// Faults returns the troubles that some findings of a report are. They have no Seen.
func Faults(r report.Report, found []condition.Condition) (list []report.Trouble) {
	for _, f := range found {
		t := report.Trouble{
			Level: f.Level, Cause: string(f.Kind), Rank: cmp.Or(ranks[f.Kind], report.Standing),
			Text: report.FirstSentence(text.Printable(f.Text)),
		}
		switch {
		case f.Cause != "":
			t.Cause, t.Rank = f.Cause, report.Impaired
		case f.Kind == condition.NoTolerance, f.Kind == condition.SettingsDiffer, // routine during a planned change
			f.Kind == condition.Slow && f.Level == condition.Warn, // the calls show whether one delay has mattered
			f.Kind == condition.Undelivered && f.Rank == 0:        // the client may just have died
			continue
		case f.Kind == condition.Unreachable && respondsWrongly(r.Cluster.Member(f.Member)):
			t.Cause = report.Misconfigured
		case f.Kind == condition.PrefixQuota && f.Level == condition.Bad:
			t.Rank = report.Stopped
		case strings.HasPrefix(f.Text, volumeAlarmText): // any program may have filled the volumes
		case f.Kind == condition.Quota, f.Kind == condition.Alarm && strings.Contains(f.Text, "NOSPACE"):
			t.Client, t.Prefix, t.Role = mainWriter(r)
		}
		for _, id := range []string{f.Member, f.Peer} {
			// A symptom shows in the member that waits, which need not be the one at fault.
			if m := r.Cluster.Member(id); m != nil && t.Rank != report.Symptom {
				t.Members = append(t.Members, m.Title())
			}
		}
		slices.Sort(t.Members)
		list = append(list, t)
	}
	return list
}

// respondsWrongly reports whether a server runs at a member's address, but cannot be its peer.
func respondsWrongly(m *report.Member) bool {
	return m != nil && slices.ContainsFunc([]string{"another cluster", "incompatible", "certificate", "TLS"},
		func(word string) bool { return strings.Contains(m.Failure, word) })
}

// mainWriter returns the client that has written the most bytes through one member.
func mainWriter(r report.Report) (client, prefix string, _ report.Role) {
	var most loads.Standout
	for _, t := range r.Tuning {
		if t.Writer.Amount > most.Amount {
			most = t.Writer
		}
	}
	if most.Amount == 0 {
		return "", "", ""
	}
	return calls.Named(most.User, most.Host).String(), quotePrefix(most.Prefix), report.Writer
}
