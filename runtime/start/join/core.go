package join

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sluice/runtime/address"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/workers/roles"
	"sluice/stages/apply/members"
)

// unlistedMax bounds the contacts that are not in --initial-cluster.
const unlistedMax = 32

// core makes the decisions of a member without data.
type core struct {
	self      applicant
	token     string
	founded   bool // Options.Founded
	checkRoom func(databaseBytes int64) error
	previous  bootstrap.Place // that an earlier start took without receiving data; zero if there is none

	contacts []members.Member // the other listed members, and then the unlisted ones
	listed   int
	founders []members.Member // of the previous round, if it was unanimous
	replaces uint64           // the cluster in which a member has served at this address, once this one has applied there
}

// step is the result of a round. At most one of renew, founders and join is set.
type step struct {
	renew    bool // the ticket has been used before
	founders []members.Member
	peers    []applicant // the other listed members, with founders
	join     *response
	as       uint64 // the ID to join with
	claimed  bool   // an operator has chosen that ID

	reason  string // why the member waits, to follow "waits "
	detail  string // may differ in each round
	command string

	survivor *response // with the highest revision, if the cluster has lost its quorum
}

func waits(format string, args ...any) step { return step{reason: fmt.Sprintf(format, args...)} }

// meet adds a contact. It stays for the life of the process, because silence does not mean that its data is gone.
func (c *core) meet(m members.Member) {
	same := func(known members.Member) bool { return shareURL(known.PeerURLs, m.PeerURLs) }
	if !shareURL(m.PeerURLs, c.self.PeerURLs) && !slices.ContainsFunc(c.contacts, same) &&
		len(c.contacts) < c.listed+unlistedMax {
		c.contacts = append(c.contacts, m)
	}
}

// decide takes the responses of the contacts, in their order.
func (c *core) decide(responses []response) step {
	var views []response
	var empty []string
	for i, r := range responses {
		if r.Empty != nil {
			empty = append(empty, r.Empty.Name)
		}
		// An unlisted address may have gone to an unrelated cluster.
		_, listsSelf := r.memberAt(c.self.PeerURLs)
		_, listsContact := r.member(c.contacts[i].ID)
		if len(r.Members) > 0 && (i < c.listed || listsSelf || listsContact || r.Cluster == c.self.Cluster) {
			r.from = describe(c.contacts[i])
			views = append(views, r)
		}
	}
	before := c.founders
	c.founders = nil
	if len(views) == 0 {
		return c.found(responses, before)
	}
	for _, v := range views {
		for _, m := range v.Members {
			c.meet(m)
		}
	}
	slices.SortStableFunc(views, func(a, b response) int { return cmp.Compare(b.Leads, a.Leads) })
	if removed(views, c.self.ID) || served(views, c.self.ID) { // the disk was reset to an old copy
		return step{renew: true}
	}
	best := views[0]
	// A leader outranks the survivors of another cluster, unless only they know this member.
	_, known := best.memberAt(c.self.PeerURLs)
	other, several := find(views, func(v response) bool {
		_, rival := v.memberAt(c.self.PeerURLs)
		return v.Cluster != best.Cluster && (v.Leads > 0 || best.Leads == 0 || rival && !known)
	})
	for _, v := range views {
		if _, ok := v.member(c.self.ID); ok {
			return step{join: &v, as: c.self.ID}
		}
	}
	if several {
		c.self.Cluster = 0
		return waits("because %s belongs to cluster %x, but %s to cluster %x. Stop the members of the obsolete one, "+
			"and move their data aside", best.from, best.Cluster, other.from, other.Cluster)
	}
	if !known && c.self.Cluster != best.Cluster && c.foreign(best) {
		return waits("because %s belongs to cluster %x, in which no member has a name from --initial-cluster; "+
			"one is %s. Correct the list, and restart", best.from, best.Cluster, describe(best.Members[0]))
	}
	return c.apply(slices.DeleteFunc(views, func(v response) bool { return v.Cluster != best.Cluster }), empty)
}

// foreign reports whether the cluster of v has none of the listed members, as after a copied file or a reused address.
func (c *core) foreign(v response) bool {
	return c.listed > 0 && !slices.ContainsFunc(c.contacts[:c.listed], func(listed members.Member) bool {
		return slices.ContainsFunc(v.Members, func(m members.Member) bool { return m.Name == listed.Name })
	})
}

func removed(views []response, id uint64) bool {
	return slices.ContainsFunc(views, func(v response) bool { return slices.Contains(v.Removed, id) })
}

func served(views []response, id uint64) bool {
	return slices.ContainsFunc(views, func(v response) bool {
		m, _ := v.member(id)
		return len(m.ClientURLs) > 0
	})
}

// apply finds a way into the one cluster that views describe. The first view is the leader's, if that has responded.
// empty names the contacts without data.
func (c *core) apply(views []response, empty []string) step {
	best := &views[0]
	for _, v := range views {
		id := c.previous.MemberID
		if _, ok := v.member(id); ok && v.Cluster == c.previous.ClusterID && !removed(views, id) {
			return step{join: &v, as: id}
		}
	}
	manual := slices.ContainsFunc(views, func(v response) bool { return v.Member == 0 })
	voters, present, absent := countVoters(views, c.self.PeerURLs)
	// A lost disk may have used an operator's ID without publishing its name, so the leader replaces that ID if it can.
	// Any other entry with a name was made for another disk's ticket.
	entry, listed := best.memberAt(c.self.PeerURLs)
	irreplaceable := manual || !entry.IsLearner && voters == 2
	added := listed && irreplaceable && (entry.Name == "" || entry.ID == members.MemberID(entry.PeerURLs, c.token))
	current := manual || best.Leads > 0 || len(absent) == 0 // one follower alone may have missed the member's whole life
	if added && current && !served(views, entry.ID) && !removed(views, entry.ID) {
		return step{join: best, as: entry.ID, claimed: true}
	}
	if err := c.checkRoom(best.Bytes); err != nil { // its old ID stays, in case the right volume is merely unmounted
		c.self.Cluster = 0
		wait := waits("for disk space before it joins cluster %x. Check that its volume is mounted", best.Cluster)
		wait.detail = "There is " + err.Error()
		return wait
	}
	c.self.Cluster = best.Cluster
	if len(entry.ClientURLs) > 0 {
		c.replaces = best.Cluster
	}
	switch {
	case best.Reason != "":
		return step{reason: fmt.Sprintf("to join cluster %x: %s", best.Cluster, best.Reason), command: best.Command}
	case best.Leads > 0:
		return waits("for the leader of cluster %x to add it", best.Cluster)
	case manual:
		return step{
			reason:  fmt.Sprintf("to join cluster %x: %s", best.Cluster, roles.NotAllAuto),
			detail:  "Once it has joined, it needs etcdctl member promote to vote",
			command: roles.ManualCommand(entry.ID, c.self.Name, c.self.PeerURLs),
		}
	case present > voters/2:
		return waits("for a response from the leader of cluster %x", best.Cluster)
	}
	var holders []string
	for _, v := range views {
		holders = append(holders, v.from)
	}
	absent = slices.DeleteFunc(absent, func(m members.Member) bool { return slices.Contains(empty, m.Name) })
	wait := waits("for a quorum in cluster %x: %d of %d voters have responded with data. With data: %s. Not responding: %s. ",
		best.Cluster, present, voters, strings.Join(holders, ", "), describeAll(absent))
	if c.self.Restores && !c.self.Latest { // latest is no wish to restore
		wait.reason += "That data blocks --initial-restore. To restore anyway, stop its members and move it aside. "
	}
	wait.reason += "See docs/runbooks.md#lost-quorum"
	wait.survivor = new(slices.MaxFunc(views, func(a, b response) int { return cmp.Compare(a.Revision, b.Revision) }))
	return wait
}

// countVoters also returns the voters that are neither among views nor at ownURLs.
func countVoters(views []response, ownURLs []string) (voters, present int, absent []members.Member) {
	for _, m := range views[0].Members {
		switch {
		case m.IsLearner:
			continue
		case slices.ContainsFunc(views, func(v response) bool { return v.Member == m.ID }):
			present++
		case !shareURL(m.PeerURLs, ownURLs):
			absent = append(absent, m)
		}
		voters++
	}
	return voters, present, absent
}

// describe names a member. The canonical URLs have no password.
func describe(m members.Member) string {
	return fmt.Sprintf("%s (%s)", cmp.Or(m.Name, "a member"), strings.Join(address.URLs(m.PeerURLs), ","))
}

func describeAll(list []members.Member) string {
	var names []string
	for _, m := range list {
		names = append(names, describe(m))
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}
