package rules

import (
	"fmt"
	"slices"
	"strings"

	"sluice/internal/calls"
	"sluice/internal/cause"
)

// lastChange returns the view of the member that has seen the most changes of the leader. A restart erases a view.
func (c *cluster) lastChange() (last calls.Election, changed bool) {
	for _, m := range c.members {
		if changesLeader(m.Election) && m.Election.Changes > last.Changes {
			last = m.Election
		}
	}
	return last, changesLeader(last)
}

// formerLeaderOf returns the previous leader if its links have caused s, and have delayed the clients of other members
// too. The interval then includes requests from before the change.
func (c *cluster) formerLeaderOf(s suspect) string {
	last, changed := c.lastChange()
	former := []string{last.From}
	if !changed || last.From == c.leader || !slices.Equal(s.where.leading(), former) ||
		slices.Equal(s.called.leading(), former) {
		return ""
	}
	// A verdict names the leader for a distant follower's link too, so the former leader must be slow itself.
	delay := max(c.member(last.From).Ack, c.meters(last.From).Quorum.Mean())
	if delay < 2*max(feltSeconds, c.quorumAck()) {
		return ""
	}
	return last.From
}

func changesLeader(e calls.Election) bool { return e.From != "" && e.From != e.To }

// describeElection explains why calls waited for a leader. It accuses no member of a change: a leader also steps down
// if the others fail.
func (c *cluster) describeElection(s suspect) *diagnosis {
	called, leader := c.member(s.called.leading()[0]), c.member(c.leader)
	own := called.Election
	if last, changed := c.lastChange(); changed && (own.From == "" || changesLeader(own)) {
		return c.describeChange(last)
	}
	d := &diagnosis{kind: cause.Leader, age: max(s.age, 1)} // there is a leader now
	switch {
	case leader.Election.From == leader.Name:
		d.fact = stating("the leader %s lost contact with a majority for %s",
			leader.Name, calls.Duration(leader.Election.Seconds))
		d.cure = checkMembers
	case own.From == "":
		d.fact, d.cure = stating("requests to %s waited for a leader", called.Name), checkMembers
	default:
		d.members = []string{called.Name}
		d.fact = stating("%s had no leader for %s", called.Name, calls.Duration(own.Seconds))
		d.cure = fmt.Sprintf("Check its machine, and its link to %s.", own.To)
	}
	return d
}

const checkMembers = "The members' logs show which of them stopped or were cut off."

func (c *cluster) describeChange(e calls.Election) *diagnosis {
	d := &diagnosis{kind: cause.Leader, age: max(e.Age, 1)}
	leaders := strings.Join(slices.Concat(e.Earlier, []string{e.From, e.To}), " to ")
	d.fact = stating("the leader changed from %s", leaders)
	if e.Changes > len(e.Earlier)+1 {
		d.fact = stating("the leader changed %d times, lately from %s", e.Changes, leaders)
	}
	d.cure = "Unless that was planned, a leader stopped or lost contact with a majority. " + checkMembers
	if failed := c.record.Total(calls.Failed).Count; failed > 0 {
		d.cure = fmt.Sprintf("Failed calls: %.0f. %s", failed, d.cure)
	}
	return d
}

// noteElection mentions a change of the leader beside any other answer.
func (c *cluster) noteElection(d *diagnosis) {
	if e, changed := c.lastChange(); changed && d.kind != cause.Leader {
		d.note("%s", c.describeChange(e).write().Headline)
	}
}
