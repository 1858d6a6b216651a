package health

import (
	"math/bits"
	"slices"

	"sluice/runtime/workers/roles"
)

// Link is the connection of one member to another.
type Link struct{ From, To uint64 }

// MissingLinks returns the links that peers announce to be down, between members that this one reaches. settled must
// be false for a member that has only just connected, because the announcements about it are outdated.
func MissingLinks(peers []roles.Peer, settled func(id uint64) bool) (missing []Link) {
	peers = slices.DeleteFunc(slices.Clone(peers), func(p roles.Peer) bool { return !p.Up() || !settled(p.ID) })
	for _, from := range peers {
		for _, to := range peers {
			// An older member announces only its silent peers.
			if s := from.Status; s != nil && (slices.Contains(s.Lacks, to.ID) || s.Silence[to.ID] > 0) {
				missing = append(missing, Link{from.ID, to.ID})
			}
		}
	}
	return missing
}

// Tolerated returns how many voters can fail, whichever they are, so that one of the others still reaches a quorum,
// and that quorum has room for writes.
func Tolerated(peers []roles.Peer, missing []Link) int {
	roomy := slices.Clone(peers)
	for i, p := range roomy {
		if p.Status != nil && p.Status.Space != nil && p.Status.Space.Critical {
			roomy[i].Connected = false
		}
	}
	// Full voters still elect a leader and commit deletes, so they do not make the number negative.
	return min(roles.Assess(peers).FailuresTolerated, max(toleratedOver(roomy, missing), 0))
}

func toleratedOver(peers []roles.Peer, missing []Link) int {
	const votersMax = 12 // bounds the search
	h := roles.Assess(peers)
	if len(missing) == 0 || h.FailuresTolerated <= 0 {
		return h.FailuresTolerated
	}
	if h.Live > votersMax { // a link costs at most one voter
		return max(h.FailuresTolerated-len(missing), 0)
	}
	live := slices.DeleteFunc(slices.Clone(peers), func(p roles.Peer) bool { return p.Learner || !p.Live() })
	reaches := make([]uint, len(live)) // sets of positions in live
	for i, a := range live {
		for j, b := range live {
			if !slices.Contains(missing, Link{a.ID, b.ID}) && !slices.Contains(missing, Link{b.ID, a.ID}) {
				reaches[i] |= 1 << j
			}
		}
	}
	tolerated, quorum := h.FailuresTolerated, h.Live-h.FailuresTolerated
	for failed := range uint(1) << len(live) {
		canLead := false
		for i := range live {
			canLead = canLead || failed&(1<<i) == 0 && bits.OnesCount(reaches[i]&^failed) >= quorum
		}
		if !canLead {
			tolerated = min(tolerated, bits.OnesCount(failed)-1)
		}
	}
	return max(tolerated, 0)
}
