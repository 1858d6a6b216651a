package findings

import (
	"slices"
	"strings"
	"time"

	"sluice/internal/condition"
	"sluice/internal/text"
)

// lateMax is how long a connected member may fail to respond before that is more than a warning.
const lateMax = 1500 * time.Millisecond

// quorum returns the findings about the voters as a whole.
func (c Cluster) quorum() (found []condition.Condition) {
	r := c.Redundancy
	if !c.HasLeader {
		f := condition.NoLeader.Bad("There is no leader: writes cannot commit.")
		if r != nil && r.FailuresTolerated < 0 {
			f = condition.NoLeader.Bad("%s The live voters, %d of %d, are not a quorum.", f.Text, r.Live, r.Voters).
				See("lost-quorum")
		}
		if slices.ContainsFunc(c.Members, reports(condition.PeerURL)) { // no member is lost, so no forced start
			f = f.See("a-peer-url-matches-no-listener")
		}
		found = append(found, f)
	}
	if r != nil && r.Voters > 1 && r.FailuresTolerated == 0 {
		f := condition.NoTolerance.Warn("One more failure would lose the quorum.")
		if i := slices.IndexFunc(c.Members, func(m Member) bool { return m.Promotable }); i >= 0 && r.Voters%2 == 0 {
			f.Text += " Unless the leader promotes the learner " + c.Members[i].name() + " by itself, " +
				"run etcdctl member promote " + c.Members[i].ID + "."
		}
		found = append(found, f)
	}
	return found
}

// reports returns a test for a member that has a condition of some kind.
func reports(kind condition.Kind) func(Member) bool {
	return func(m Member) bool {
		return slices.ContainsFunc(m.Conditions, func(c condition.Condition) bool { return c.Kind == kind })
	}
}

// state returns the findings about a member that does not do its part, and may be unable to say so. badCertificate
// says that any member reports an unusable peer certificate.
func (m Member) state(badCertificate bool) (found []condition.Condition) {
	if m.Repairing { // it has no connections or figures meanwhile
		return append(found, condition.Repairing.Warn("{member} is being repaired."))
	}
	if m.Fenced {
		found = append(found,
			condition.Fenced.Bad("{member} is fenced: it serves no clients until its data is verified or repaired."))
	}
	if m.Absence != nil {
		found = append(found, m.Absence.finding(badCertificate))
	}
	return found
}

func (a Absence) finding(badCertificate bool) condition.Condition {
	f := condition.Unreachable.Bad("{member} does not respond")
	switch {
	case a.Disconnected:
		f.Text = "{member} is not connected"
	case a.For > 0:
		f.Text = "{member} has not responded for " + text.Duration(a.For)
		if a.For <= lateMax {
			f.Level = condition.Warn
		}
	}
	if a.Cause != "" {
		f.Text += ": " + a.Cause
	}
	f.Text += "."
	if !a.Disconnected && badCertificate {
		f.Text += " It is still connected, but new connections may fail on a peer certificate."
		f = f.See("peers-would-reject-a-certificate")
	} else if !a.Disconnected && f.Level == condition.Bad {
		f.Text += " It is still connected, so it may be paused, or the network may drop large packets."
	}
	if a.PeerURL != "" {
		f.Text += " Its peer URL is " + a.PeerURL + "."
	}
	if strings.Contains(a.Cause, "closed the connection") && strings.HasPrefix(a.PeerURL, "http:") {
		f.Text += " It may expect TLS there: run sluice status against it."
	}
	if a.Error != "" {
		f.Text += " Last error: " + a.Error
	}
	return f
}
