package rules

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/server/report"
)

// lateMax is how long a connected member may fail to respond before that is more than a warning.
const lateMax = 1500 * time.Millisecond

// quorum returns the findings about the voters as a whole.
func (c status) quorum() (found []condition.Condition) {
	r := c.Health
	if c.Leader == "" {
		f := condition.NoLeader.Bad("There is no leader: writes cannot commit.")
		if r != nil && r.FailuresTolerated < 0 {
			f = condition.NoLeader.Bad("%s The live voters, %d of %d, are not a quorum.", f.Text, r.Live, r.Voters).
				See("lost-quorum")
		}
		if c.reports(condition.PeerURL) { // no member is lost, so no forced start
			f = f.See("a-peer-url-matches-no-listener")
		}
		found = append(found, f)
	}
	if r != nil && r.Voters > 1 && r.FailuresTolerated == 0 {
		f := condition.NoTolerance.Warn("One more failure would lose the quorum.")
		if i := slices.IndexFunc(c.Members, promotable); i >= 0 && r.Voters%2 == 0 {
			f.Text += " Unless the leader promotes the learner " + c.Members[i].Title() + " by itself, " +
				"run etcdctl member promote " + c.Members[i].ID + "."
		}
		found = append(found, f)
	}
	return found
}

// promotable reports whether m is a healthy learner, and neither a standby nor a replica.
func promotable(m report.Member) bool {
	return healthOf(m).Role == "learner" && healthOf(m).State == "healthy"
}

// absences reports the members that do not do their part, and may be unable to say so.
func (c status) absences() (found []condition.Condition) {
	for _, m := range c.Members {
		var list []condition.Condition
		state := healthOf(m).State
		switch state {
		case "repairing": // it has no connections or figures meanwhile
			found = append(found, condition.About(m.ID, m.Name, condition.Repairing.Warn("{member} is being repaired."))...)
			continue
		case "fenced":
			list = append(list,
				condition.Fenced.Bad("{member} is fenced: it serves no clients until its data is verified or repaired."))
		}
		disconnected := m.Failure != "" || state == "unreachable" && m.Reach != report.Live
		// If a third member reaches both, the fault is that of the link.
		brokenLink := slices.ContainsFunc(c.reported(), func(f condition.Condition) bool { return f.Joins(c.Self, m.ID) })
		if (disconnected || m.Reach == report.Late || m.Reach == report.Silent) && !brokenLink {
			list = append(list, absence(m, disconnected, c.reports(condition.PeerCertificate)))
		}
		found = append(found, condition.About(m.ID, m.Name, list...)...)
	}
	return found
}

// behind reports the members that lack entries which the leader had applied before its window began.
func (c status) behind() (found []condition.Condition) {
	const windowMin = 5 // seconds
	leader := cmp.Or(c.Member(c.Leader), new(report.Member)).Current()
	if leader == nil || leader.Window < windowMin {
		return nil
	}
	recent := 1 + 1.1*leader.Writes*leader.Window // the factor allows for the rounding of the rate
	for _, m := range c.Members {
		if m.Current() == nil {
			continue
		}
		if lag := float64(leader.Raft.Applied) - float64(m.Figures.Raft.Applied); lag > recent {
			found = append(found, condition.About(m.ID, m.Name, condition.Behind.Warn(
				"{member} is %.0f entries, and more than %s, behind the leader.",
				lag, calls.Duration(math.Floor(leader.Window))))...)
		}
	}
	return found
}

// absence describes a member that gives no figures. badCertificate says that any member reports an unusable peer
// certificate.
func absence(m report.Member, disconnected, badCertificate bool) condition.Condition {
	silence := time.Duration(m.Age) * time.Millisecond // 0 if it is unknown
	f := condition.Unreachable.Bad("{member} does not respond")
	switch {
	case disconnected:
		f.Text = "{member} is not connected"
	case silence > 0:
		f.Text = "{member} has not responded for " + text.Duration(silence)
		if silence <= lateMax {
			f.Level = condition.Warn
		}
	}
	if m.Failure != "" {
		f.Text += ": " + m.Failure
	}
	f.Text += "."
	if !disconnected && badCertificate {
		f.Text += " It is still connected, but new connections may fail on a peer certificate."
		f = f.See("peers-would-reject-a-certificate")
	} else if !disconnected && f.Level == condition.Bad {
		f.Text += " It is still connected, so it may be paused, or the network may drop large packets."
	}
	if m.PeerURL != "" {
		f.Text += " Its peer URL is " + m.PeerURL + "."
	}
	if strings.Contains(m.Failure, "closed the connection") && strings.HasPrefix(m.PeerURL, "http:") {
		f.Text += " It may expect TLS there: run sluice status against it."
	}
	if m.Error != "" {
		f.Text += " Last error: " + m.Error
	}
	return f
}
