package advice

import (
	"cmp"
	"fmt"
	"strings"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/text"
)

// Experience merges the members' records, and describes the result.
func Experience(members []Member) (r calls.Record, description string) {
	var missing []string
	for _, m := range members {
		if m.Calls == nil {
			missing = append(missing, m.Name)
		} else {
			r.Merge(*m.Calls)
		}
	}
	if missing == nil {
		return r, r.String()
	}
	return r, fmt.Sprintf("%s Calls to %s are not counted.", r, and(missing))
}

// Headline returns the first sentence of the advice.
func Headline(a Advice) string {
	sentence, _, _ := strings.Cut(a.Summary, ". ")
	return strings.TrimSuffix(sentence, ".") + "."
}

// remainder explains the trouble in the record that no other rule has: there was too little of it, it has no known
// cause, or it came before the last change of a setting or the leader.
func (c *cluster) remainder() *Advice {
	if !c.record.Troubled() {
		return nil
	}
	refused, slow := c.record.Total(calls.Refused), c.record.Total(calls.Slow)
	if a := c.refusalsFrom(1); a != nil && refused.Count >= max(slow.Count, 1) {
		return a
	}
	var waits []wait
	for _, m := range c.members {
		if m.Calls != nil {
			waits = append(waits, c.slowWaits(m, *m.Calls)...)
		}
	}
	judged := c.record.Total(calls.Judged)
	if suspects := c.suspect(waits); len(suspects) > 0 && 3*suspects[0].slow.Seconds >= judged.Seconds {
		a := c.describe(suspects[0])
		a.Summary, a.moveTo, a.rule = Headline(*a), "", ""
		if suspects[0].slow.Seconds < slowSecondsMin {
			a.Summary = "For a few calls only, " + lowerFirst(a.Summary)
		}
		a.Summary += " Act only if that recurs."
		return a
	}
	a := &Advice{Bottleneck: Unknown, Unsure: true}
	switch age := calls.Ago(judged.Age); {
	case judged.Count == 0 && slow.Count > 0:
		a.Summary = "Not sure: the slow calls have no verdict yet. Ask again in a moment. With --trace-slow=0, " +
			"they get none."
	case judged.Count == 0 && refused.Count > 0:
		a.Unsure = false
		a.Summary = "Calls were refused, " + calls.Ago(refused.Age) + ". The clients' errors name the limit."
	case judged.Count == 0:
		a.Summary = "Not sure why calls failed. See the clients' errors and the members' logs."
	case cause.Of(judged.Name) == cause.Setting:
		a.Summary = fmt.Sprintf("Slow calls waited at a limit (%s), %s. No limit needs raising now.", judged.Name, age)
	default:
		a.Summary = fmt.Sprintf("Not sure: slow calls spent most of their time in the step %s, %s. "+
			"See docs/slow.md#slow-requests.", judged.Name, age)
	}
	c.noteWork(a)
	return a
}

// silentMember reports a member that does not respond, or runs etcd and is slow to store entries. The quorum may not
// need it, but its clients do.
func (c *cluster) silentMember() *Advice {
	for _, m := range c.all {
		if m.Silent {
			return &Advice{
				Bottleneck: Unknown, Unsure: true, Members: []string{m.Name},
				Summary: "Not sure: " + m.Name + " does not respond, so its clients probably wait too. " +
					"Check its machine.",
			}
		}
		if m.Etcd && m.Ack >= max(4*feltSeconds, c.requests.mean()) {
			a := &Advice{Bottleneck: Unknown, Members: []string{m.Name}}
			a.Summary = "Writes through " + m.Name + ", which runs etcd and reports nothing, are slow. " + checkSilent
			a.note("It takes at least %s to acknowledge an entry.", duration(m.Ack))
			return a
		}
	}
	return nil
}

const checkSilent = "Check its disk and its link."

// explains reports whether expensive calls can account for a lack of CPU time. Occasional lists beside another load
// cannot.
func explains(w calls.Work, s suspect) bool {
	const coreShareMin = 0.15
	heavy := w.Seconds >= coreShareMin*max(w.First-w.Age, endedAfter) ||
		s.verdicts["read"]+s.verdicts["apply"] >= s.weight/2
	return heavy && (w.Age <= endedAfter || s.age > endedAfter || s.slow.Seconds >= slowSecondsMin)
}

// endedWork reports whether a lack of CPU time has ended together with a client's expensive calls.
func (c *cluster) endedWork(s suspect) bool {
	m, expensive := c.heaviestWork()
	return expensive && min(s.age, m.Work.Age) > endedAfter && m.Work.Seconds > m.Meters.Paused.Seconds &&
		explains(m.Work, s)
}

// heaviestWork returns the member whose calls took the most working time, and whether each call is expensive. The
// member's Work is zero if that time is negligible.
func (c *cluster) heaviestWork() (_ Member, expensive bool) {
	m, seconds := c.worst(func(m Member) float64 {
		if m.Calls == nil || m.Work.Age > m.Calls.Seconds {
			return 0
		}
		return m.Work.Seconds
	})
	if seconds < 20*feltSeconds {
		m.Work = calls.Work{}
		return m, false
	}
	return m, seconds >= 2*feltSeconds*m.Work.Count
}

// noteWork adds the result of heaviestWork to the evidence, and returns it.
func (c *cluster) noteWork(a *Advice) (Member, bool) {
	m, expensive := c.heaviestWork()
	if m.Work.Count == 0 {
		return m, expensive
	}
	w, keys := m.Work, ""
	if w.Prefix != "" && w.Prefix != `""` {
		keys = " for the prefix " + w.Prefix
	}
	a.Culprit = fmt.Sprintf("The most working time went to %s%s: %.0f on %s, of %s each.",
		describeWork(w), keys, w.Count, m.Name, duration(w.Seconds/w.Count))
	if w.Prefix == "" {
		a.Culprit += " For their keys, ask " + m.Name + " itself, as root."
	}
	a.Evidence = append(a.Evidence, a.Culprit)
	return m, expensive
}

func describeWork(w calls.Work) string {
	from := cmp.Or(w.Client, "a local client")
	if from == "pipe" { // the gateway's connection
		from = "an HTTP client"
	}
	if w.User != "" {
		from = "the user " + w.User + " at " + from
	}
	return text.Printable(w.Method + " calls from " + from)
}
