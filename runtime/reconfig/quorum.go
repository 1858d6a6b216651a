package reconfig

import "slices"

// kind is what a change does.
type kind int

const (
	addVoter kind = iota
	addLearner
	promote
	remove
	update
)

// voter is the state of a voter before a change.
type voter struct {
	id                     uint64
	started, alive, fenced bool
	full                   bool // its volume is down to its reserve
}

// refusal is an error for the client and a reason for the log. Clients match on the error's text, so it cannot carry
// the reason. The zero value accepts a change.
type refusal struct {
	err    error
	reason string
}

var (
	tooFewStarted = refusal{ErrNotEnoughStarted, "too few voters have ever started; start or remove the added ones"}
	tooFewAlive   = refusal{ErrUnhealthy, "too few voters respond and keep up, or have been connected for five seconds; " +
		"retry, or remove the dead voters first"}
	needsFenced = refusal{ErrUnhealthy, "the quorum would need a fenced voter; repair or remove the fenced voters first"}
	needsFull   = refusal{ErrUnhealthy, "the quorum would need a voter that is low on space; make room, or remove it first"}
	guarded     = refusal{ErrGuarded, "too few voters are alive for a quorum without the new one"}
)

// checkQuorum applies the policy's rules to a change of the member id. A learner that is to be promoted is alive.
func checkQuorum(p Policy, k kind, id uint64, voters []voter) refusal {
	if p.Strict {
		if r := checkStrict(k, id, voters); r.err != nil {
			return r
		}
	}
	if p.Guard && k == addVoter && count(voters).alive < quorum(len(voters)+1) {
		return guarded
	}
	return refusal{}
}

func checkStrict(k kind, id uint64, voters []voter) refusal {
	before := count(voters)
	after, need := before, quorum(len(voters)+1)
	var sparesFenced, sparesFull bool // whether the quorum must be able to do without such voters
	switch i := slices.IndexFunc(voters, func(v voter) bool { return v.id == id }); {
	case k == update, k == remove && i < 0:
		return refusal{}
	case k == remove:
		after, need = count(slices.Concat(voters[:i], voters[i+1:])), quorum(len(voters)-1)
		sparesFenced = after.sound < before.sound
		sparesFull = after.roomy < before.roomy && !voters[i].fenced // or neither of the two could be removed
	case k == promote:
		after.started, after.alive = after.started+1, after.alive+1
	case len(voters) == 1 && (voters[0].started || k == addLearner):
		return refusal{}
	case k == addVoter:
		sparesFenced = before.sound >= quorum(len(voters))
		sparesFull = before.roomy >= quorum(len(voters))
	}
	switch {
	case k != addLearner && after.started < need:
		return tooFewStarted
	case after.alive < need:
		return tooFewAlive
	case sparesFenced && after.sound < need:
		return needsFenced
	case sparesFull && after.roomy < need:
		return needsFull
	}
	return refusal{}
}

// tally counts voters. A sound one is alive and not fenced, and a roomy one alive and not full.
type tally struct{ started, alive, sound, roomy int }

func count(voters []voter) (t tally) {
	for _, v := range voters {
		if v.started {
			t.started++
		}
		if v.alive {
			t.alive++
		}
		if v.alive && !v.fenced {
			t.sound++
		}
		if v.alive && !v.full {
			t.roomy++
		}
	}
	return t
}

func quorum(voters int) int { return voters/2 + 1 }
