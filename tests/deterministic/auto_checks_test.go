package deterministic

import (
	"cmp"
	"errors"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/apply/members"
	"sluice/stages/wire"
)

// operatorTimeout is the number of election timeouts after which the operator gives up a cluster.
const operatorTimeout = 6

// errTrusted ends a run that has reached a documented limit, after which Raft guarantees nothing.
var errTrusted = errors.New("two disks have taken the ID of a voter that an operator added")

// cluster is the result of one founding.
type cluster struct {
	*simulation
	id        uint64
	votes     map[ballot]uint64         // the candidate
	requested map[uint64]members.Member // by ID: the operator's additions
	decisions uint64                    // the number of automatic changes
}

type ballot struct{ voter, term uint64 }

func (s *autoSimulation) clusterOf(m *member) *cluster {
	if i := slices.IndexFunc(s.clusters, func(c *cluster) bool { return c.simulation == m.sim }); i >= 0 {
		return s.clusters[i]
	}
	return nil
}

func (c *cluster) indexOf(id uint64) int {
	return slices.IndexFunc(c.members, func(m *member) bool { return m.id == id })
}

// expect records an ID that no disk has taken yet.
func (c *cluster) expect(id uint64, h *host) {
	if c.indexOf(id) < 0 {
		c.members = append(c.members, &member{sim: c.simulation, id: id, name: h.name, host: h})
	}
}

func (c *cluster) lists(ids []uint64, h *host) bool {
	return slices.ContainsFunc(ids, func(id uint64) bool { return c.member(id).host == h })
}

// identify gives a process that has booted from v its member and its cluster.
func (s *autoSimulation) identify(p *process, v *volume) {
	c, id := s.clusterOf(v.member), p.ports.MemberID
	if c == nil || c.id != p.ports.ClusterID || v.id != id {
		if v.hasData() {
			s.fail("%s has data, but changed its ID", p.name)
		}
		if p.stepped.Recovered().Index > 0 {
			c = s.addCluster(p)
		} else {
			c = s.joinedCluster(p)
		}
		v.member, v.rejected = &member{sim: c.simulation, id: id, name: p.name, host: p.host, disk: p.disk}, false
		p.host.emptySoon(s.emptyAfterPlace)
	}
	p.member, c.members[c.indexOf(id)], v.appliesAs, v.logUnknown = v.member, v.member, 0, false
}

// addCluster starts the history of the cluster that p has founded.
func (s *autoSimulation) addCluster(p *process) *cluster {
	c := &cluster{
		simulation: new(*s.simulation), id: p.ports.ClusterID,
		votes: map[ballot]uint64{}, requested: map[uint64]members.Member{},
	}
	c.resetChecks()
	view := p.stepped.View()
	defer view.Release()
	c.members, c.onQuorumUpTo = nil, view.Index
	for i, m := range view.Members.List() {
		c.expect(m.ID, s.hostAt(m.PeerURLs[0]))
		entry := wire.NewEntry(raftpb.EntryConfChange, 1, uint64(i+1), nil)
		next := c.history[i].after(entry, operation{change: members.Add(m)})
		next.committedBy = 1
		c.founders, c.history = append(c.founders, m.ID), append(c.history, next)
	}
	s.clusters = append(s.clusters, c)
	if len(s.clusters) == 1 {
		s.count(p.name, "founds", c.id, p.ports.MemberID)
	} else {
		s.count(p.name, "founds again", c.id, p.ports.MemberID)
	}
	return c
}

func (s *autoSimulation) joinedCluster(p *process) *cluster {
	id := p.ports.MemberID
	for _, c := range slices.Backward(s.clusters) {
		if c.id != p.ports.ClusterID || c.indexOf(id) < 0 {
			continue
		}
		switch added, requested := c.requested[id]; {
		case !requested:
			s.count(p.name, "joins", c.id, id)
		case c.member(id).disk == nil || added.IsLearner:
			s.count(p.name, "takes an operator's ID", c.id, id)
		default:
			s.count(p.name, "takes an operator's ID again", c.id, id)
			s.err = cmp.Or(s.err, errTrusted)
		}
		return c
	}
	panic(p.name + " has joined a cluster that never listed it")
}

// findObstacle says why the daemon must not found a cluster now, or returns "".
func (d *daemon) findObstacle() (obstacle string) {
	for _, h := range d.listed() {
		if h.volume.hasData() {
			return h.name + " has data"
		}
		if h.daemon == nil || h.daemon.flags != d.flags {
			obstacle = h.name + " has not started with the same flags"
		}
	}
	return obstacle
}

// checkFounding requires a moment without an obstacle: now, or when the last round began. No protocol can notice a disk
// that returns after its machine's last response.
func (d *daemon) checkFounding() {
	if d.obstacle != "" && d.findObstacle() != "" {
		d.world.fail("%s founded a cluster although %s", d.name, d.obstacle)
	}
}

// checkVote allows an ID one candidate per term, on whichever disk it runs.
func (d *daemon) checkVote(term, candidate uint64) {
	c, b := d.world.clusterOf(d.member), ballot{d.id, term}
	if earlier, voted := c.votes[b]; voted && earlier != candidate {
		c.fail("%s voted twice in term %d", d.name, term)
	}
	c.votes[b] = candidate
}

// keepsMajority reports whether most voters of m have their disks.
func (s *autoSimulation) keepsMajority(c *cluster, m *membership) bool {
	kept := 0
	for _, id := range m.voters {
		if v := c.member(id).host.volume; v.appliesAs == id || v.id == id && v.sim == c.simulation && !v.logUnknown {
			kept++
		}
	}
	return kept >= quorumOf(m.voters)
}

// isNeeded reports whether a cluster would lose its majority with the disk of h.
func (h *host) isNeeded() bool {
	s, v := h.world, h.volume
	defer func() { h.volume = v }()
	h.volume = &volume{member: &member{}}
	return len(s.clusters) > 0 && !slices.ContainsFunc(s.clusters, s.viable)
}

// survivors returns the mounted disks with data of c.
func (s *autoSimulation) survivors(c *cluster) (list []*volume) {
	for _, h := range s.used() {
		if v := h.volume; v.hasData() && v.sim == c.simulation {
			list = append(list, v)
		}
	}
	return list
}

// viable reports whether c must recover by itself. A membership takes effect when it is applied, so the voter with the
// longest log may still need a majority of an earlier one.
func (s *autoSimulation) viable(c *cluster) bool {
	voters := slices.DeleteFunc(s.survivors(c), func(v *volume) bool {
		return !slices.Contains(c.history.membership().voters, v.id)
	})
	if len(voters) == 0 {
		return false
	}
	best := slices.MaxFunc(voters, func(a, b *volume) int {
		return cmp.Or(cmp.Compare(a.committed, b.committed), cmp.Compare(a.durable.last(), b.durable.last()),
			cmp.Compare(a.durable.commit, b.durable.commit))
	})
	return !slices.ContainsFunc(c.history[min(best.durable.commit, c.history.last()):], func(at state) bool {
		return !s.keepsMajority(c, at.membership)
	})
}

// awaitVoters ends the faults, and requires that all hosts become voters of one cluster and serve a write and a read.
// The operator only empties the disks of removed members, of clusters without a majority, and of a second cluster.
func (s *autoSimulation) awaitVoters() {
	s.trace("--", "healed")
	s.hazards = hazards{}
	for _, c := range s.clusters {
		c.hazards = hazards{}
	}
	for _, h := range s.used() {
		h.volume.disk.fuse = 0
	}
	obsolete, aided := map[*cluster]int{}, false
	probes := map[*process][2]*request{}
	for s.err == nil {
		kept := slices.IndexFunc(s.clusters, s.viable)
		for i, c := range s.clusters {
			if i == kept || len(s.survivors(c)) == 0 {
				obsolete[c] = 0
				continue
			}
			obsolete[c]++
			if obsolete[c] == 1 {
				s.checkServesNothing(c)
			} else if obsolete[c] > operatorTimeout {
				for _, v := range s.survivors(c) {
					v.host.empty()
				}
				aided = true
			}
		}
		var waiting []string
		for _, h := range s.used() {
			if v := h.volume; v.rejected && v.hasData() {
				h.empty()
				aided = true
			}
			if kept < 0 || aided { // a founding needs equal lists
				h.correctFlags()
			}
			if p := h.volume.proc; kept < 0 || p == nil || !s.clusters[kept].servesAsVoter(p, probes) {
				waiting = append(waiting, h.name)
			}
		}
		if len(waiting) == 0 {
			break
		}
		if s.now > s.healAt+recoveryMax {
			s.fail("no progress on %v after healing", waiting)
		}
		s.runFor(election)
	}
	if !aided && s.err == nil {
		s.count("--", "recovers unaided")
	}
}

// servesAsVoter reports whether p is a voter whose last write and read have succeeded. It repeats overdue ones.
func (c *cluster) servesAsVoter(p *process, probes map[*process][2]*request) bool {
	if p.sim != c.simulation || !slices.Contains(c.history.membership().voters, p.id) {
		return false
	}
	last, sent := probes[p]
	served := sent && last[0].acknowledged && last[1].acknowledged
	if !served && (!sent || c.now-last[0].began > 2*election) {
		probes[p] = [2]*request{p.write(1), p.read()}
	}
	return served
}

// checkServesNothing sends requests to the survivors of c, which must not succeed while it has no majority.
func (s *autoSimulation) checkServesNothing(c *cluster) {
	before := c.history.membership()
	if s.keepsMajority(c, before) {
		return
	}
	s.count("--", "has lost its majority", c.id)
	for _, p := range c.running() {
		write, read := p.write(1), p.read()
		s.after((operatorTimeout-1)*election, func() {
			served := write.acknowledged || read.acknowledged
			if served && c.history.membership() == before && !s.keepsMajority(c, before) {
				s.fail("%s served a client after a majority was emptied", p.name)
			}
		})
	}
}
