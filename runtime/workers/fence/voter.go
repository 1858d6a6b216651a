package fence

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// lagMax is how many committed entries a voter that has caught up may lack.
const lagMax = 1000

// Voter is the state of another voter.
type Voter int

// The states.
const (
	VoterDown    Voter = iota
	VoterSound         // it announces no damage, and has caught up
	VoterBehind        // it announces no damage, but may need a snapshot
	VoterUnknown       // it announces no damage, and only a leader can tell whether it has caught up
	VoterDamaged       // it is fenced, or has found damage too
)

// Progress returns the state of a connected voter that announces no damage. A follower can vouch only for its leader.
// That is enough, because a damaged leader hands over if any sound voter has caught up. So a leader that stays
// fenced has found no successor.
func Progress(local raft.Status, id uint64, fenced func(id uint64) bool) Voter {
	switch p := local.Progress[id]; {
	case id == local.Lead || p.State == tracker.StateReplicate && p.Match+lagMax >= local.GetCommit():
		return VoterSound
	case local.Lead == local.ID || local.Lead != raft.None && fenced(local.Lead):
		return VoterBehind
	default:
		return VoterUnknown
	}
}

func (v Voter) intact() bool { return v != VoterDown && v != VoterDamaged }

// indispensable reports whether it is known that none of the other voters can serve. It is not while all are down, as
// they seem to be after a restart.
func indispensable(others []Voter) bool {
	if slices.Contains(others, VoterSound) || slices.Contains(others, VoterUnknown) {
		return false
	}
	return len(others) == 0 || slices.Contains(others, VoterDamaged) || slices.Contains(others, VoterBehind)
}
