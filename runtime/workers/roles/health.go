package roles

import (
	"sluice/runtime/reconfig"
	"sluice/runtime/workers/announce"
	"sluice/stages/apply/members"
)

// Peer is what one member knows about a member of its cluster, which may be itself.
type Peer struct {
	ID        uint64
	Learner   bool
	Connected bool
	Status    *announce.Status // nil if it announces nothing
}

// Peers describes the members in list. status is announce.Board.Peer; connected is true for the local member.
func Peers(
	list []members.Member, status func(id uint64) (announce.Status, bool), connected func(id uint64) bool,
) []Peer {
	peers := make([]Peer, len(list))
	for i, m := range list {
		peers[i] = Peer{ID: m.ID, Learner: m.IsLearner, Connected: connected(m.ID)}
		if s, ok := status(m.ID); ok {
			peers[i].Status = &s
		}
	}
	return peers
}

// Role returns "voter", "standby", "replica", or "learner" for a learner that is to become a voter or whose role is
// unknown.
func (p Peer) Role() string {
	switch {
	case !p.Learner:
		return string(announce.Voter)
	case p.Status != nil && (p.Status.Role == announce.Standby || p.Status.Role == announce.Replica):
		return string(p.Status.Role)
	}
	return "learner"
}

// Live reports whether a quorum can rely on p. Of a member that announces nothing, only the connection is known.
func (p Peer) Live() bool {
	s := p.Status
	if s == nil {
		return p.Connected
	}
	return reconfig.Evidence{Responds: p.Up() && !s.Stalled, Stored: max(s.Stored, s.Applied), Due: s.Due}.Live()
}

// Up reports whether p is connected and not known to be fenced or under repair.
func (p Peer) Up() bool {
	return p.Connected && (p.Status == nil || !p.Status.Fenced && !p.Status.Repairing)
}

// confirmed reports whether p is up by its own announcement.
func (p Peer) confirmed() bool { return p.Up() && p.Status != nil }

// Health summarizes the voters of a cluster.
type Health struct {
	Voters  int
	Live    int // voters; see Peer.Live
	Unknown int // live voters that announce nothing, such as etcd members
	// FailuresTolerated is the number of live voters that can fail at once without loss of the quorum. It is negative
	// if the live voters are no quorum. Standbys do not count, because a replacement takes time.
	FailuresTolerated int
}

// Assess returns the health of the cluster that consists of peers.
func Assess(peers []Peer) (h Health) {
	for _, p := range peers {
		if p.Learner {
			continue
		}
		h.Voters++
		if p.Live() {
			h.Live++
			if p.Status == nil {
				h.Unknown++
			}
		}
	}
	h.FailuresTolerated = h.Live - quorum(h.Voters)
	return h
}

func quorum(voters int) int { return voters/2 + 1 }
