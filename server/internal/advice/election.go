package advice

import (
	"fmt"

	"sluice/internal/calls"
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

func changesLeader(e calls.Election) bool { return e.From != "" && e.From != e.To }

// describeElection explains why calls waited for a leader.
func (c *cluster) describeElection(s suspect) *diagnosis {
	called := c.member(s.called.leading()[0])
	own := called.Election
	if last, changed := c.lastChange(); changed && (own.From == "" || changesLeader(own)) {
		return c.describeChange(last)
	}
	d := &diagnosis{kind: Leader, members: []string{called.Name}, age: max(s.age, 1)} // there is a leader now
	if own.From == "" {
		d.fact, d.cure = stating("requests to %s waited for a leader", called.Name), "See its log for the cause."
	} else {
		d.fact = stating("%s had no leader for %s", called.Name, calls.Duration(own.Seconds))
		d.cure = fmt.Sprintf("Check its link to %s, which still leads.", own.To)
	}
	return d
}

func (c *cluster) describeChange(e calls.Election) *diagnosis {
	d := &diagnosis{kind: Leader, members: []string{e.From}, age: max(e.Age, 1)}
	d.fact = stating("the leader changed from %s to %s", e.From, e.To)
	if e.Changes > 1 {
		d.fact = stating("the leader changed %d times, last from %s to %s", e.Changes, e.From, e.To)
	}
	d.cure = fmt.Sprintf("Unless that was planned, check the log, the machine and the links of %s.", e.From)
	if failed := c.record.Total(calls.Failed).Count; failed > 0 {
		d.cure = fmt.Sprintf("Failed calls: %.0f. %s", failed, d.cure)
	}
	return d
}

// noteElection mentions a change of the leader beside any other answer.
func (c *cluster) noteElection(d *diagnosis) {
	if e, changed := c.lastChange(); changed && d.kind != Leader {
		d.note("%s", c.describeChange(e).write().Headline)
	}
}
