package incidents

import (
	"cmp"
	"slices"

	"sluice/internal/event"
	"sluice/internal/text"
	"sluice/stages/apply/members"
)

// Standing is a member's place in its cluster.
type Standing struct {
	Self, Leader, Term uint64           // Leader is 0 without one
	LeaderLosses       float64          // how often it has lost a leader that did not hand over
	Members            []members.Member // nil until they are up to date
	LostPeers          int
	Undelivered        bool // responses do not reach a client
}

// observer turns the changes of a Standing into events.
type observer struct {
	led     Standing // the last one with a leader
	members []members.Member
}

// observe returns the events since its last call. If the member was paused meanwhile, it cannot date an election that
// another member has won, and leaves that to the others.
func (o *observer) observe(now Standing, paused bool) (events []event.Event) {
	if now.Members == nil {
		return nil
	}
	if o.members != nil {
		events = membershipChanges(o.members, now.Members)
	}
	known := slices.Concat(now.Members, o.members)
	o.members = now.Members
	if now.Leader == 0 || now.Term == o.led.Term {
		return events
	}
	before := o.led
	o.led = now
	if now.Leader != now.Self && (paused || before.Leader == 0) {
		return events
	}
	name := func(id uint64) string {
		if i := slices.IndexFunc(known, func(m members.Member) bool { return m.ID == id }); i >= 0 {
			return nameOf(known[i])
		}
		return text.Hex(id)
	}
	reason := ""
	switch {
	case before.Leader == 0:
	case before.Leader == now.Leader:
		reason = ", after it had lost contact with a majority"
	case now.LeaderLosses > before.LeaderLosses:
		reason = ", because " + name(before.Leader) + " had stopped or was cut off"
	default:
		reason = ", because " + name(before.Leader) + " handed over"
	}
	elected := event.New(event.Election, "%s became the leader in term %d%s.", name(now.Leader), now.Term, reason)
	return append(events, elected.Keyed("term %d", now.Term))
}

func nameOf(m members.Member) string { return cmp.Or(m.Name, text.Hex(m.ID)) }

func membershipChanges(before, now []members.Member) (events []event.Event) {
	add := func(m members.Member, change string) {
		events = append(events, event.MemberChange(m.ID, m.Name, m.PeerURLs, change, ""))
	}
	for _, m := range now {
		i := slices.IndexFunc(before, func(other members.Member) bool { return other.ID == m.ID })
		switch {
		case i < 0 && m.IsLearner:
			add(m, event.AddedAsLearner)
		case i < 0:
			add(m, event.Added)
		case before[i].IsLearner && !m.IsLearner:
			add(m, event.Promoted)
		case !slices.Equal(before[i].PeerURLs, m.PeerURLs):
			add(m, event.Updated)
		}
	}
	for _, m := range before {
		if !slices.ContainsFunc(now, func(other members.Member) bool { return other.ID == m.ID }) {
			add(m, event.Removed)
		}
	}
	return events
}
