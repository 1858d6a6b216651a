package scrub

import (
	"slices"

	"sluice/stages/apply"
	"sluice/stages/apply/mvcc"
)

// Call is the name of the peer call that delivers a message. It has no response.
const Call = "scrub"

// message is the peer protocol: add JSON keys, but do not change them. A change to a digest's meaning needs a new
// announce.ApplyVersion.
type message struct {
	From    uint64 `json:"from"`
	To      uint64 `json:"to"` // a replacement can have the peer URL of the member it replaces
	Version int    `json:"version"`

	// From the leader. An announcement repeats the last verdict, which it could otherwise overtake.
	Verdict  *verdict `json:"verdict,omitempty"`
	Announce *round   `json:"announce,omitempty"`

	// To the leader.
	Ready    uint64  `json:"ready,omitempty"`    // token
	Declined uint64  `json:"declined,omitempty"` // token
	Report   *report `json:"report,omitempty"`
	Request  bool    `json:"request,omitempty"` // for a pass
}

// round identifies the check of one slice.
type round struct {
	Token     uint64        `json:"token"` // 0 for a self-check
	Start     mvcc.Position `json:"start"`
	Bytes     int64         `json:"bytes"`
	Requested bool          `json:"requested,omitempty"` // a member asked for this pass
}

func (r round) first() bool { return r.Start == mvcc.Position{} }

// report is a member's response to a round.
type report struct {
	Member     uint64       `json:"member"`
	Token      uint64       `json:"token"`
	Index      uint64       `json:"index"` // of the view
	Fenced     bool         `json:"fenced,omitempty"`
	Membership membership   `json:"membership"`
	Digest     apply.Digest `json:"digest"`
	Fault      string       `json:"fault,omitempty"`     // why the member's own check failed
	Abstained  string       `json:"abstained,omitempty"` // why the slice was not checked

	Precautionary bool `json:"precautionary,omitempty"` // fenced, but not outvoted
	Repaired      bool `json:"repaired,omitempty"`      // fenced, with an unconfirmed copy of a peer's database
}

// sound reports whether the digest is valid.
func (r *report) sound() bool { return r.Fault == "" && r.Abstained == "" }

func (r *report) agrees(o *report) bool {
	return r.sound() && o.sound() && r.Digest == o.Digest && r.Membership.equal(o.Membership)
}

// membership holds ascending member IDs.
type membership struct {
	Voters   []uint64 `json:"voters"`
	Learners []uint64 `json:"learners,omitempty"`
}

func (m membership) equal(o membership) bool {
	return slices.Equal(m.Voters, o.Voters) && slices.Equal(m.Learners, o.Learners)
}

func (m membership) lacks(id uint64) bool {
	return !slices.Contains(m.Voters, id) && !slices.Contains(m.Learners, id)
}

func (m membership) majority() int { return len(m.Voters)/2 + 1 }

// countVoters returns the number of voters among ids.
func (m membership) countVoters(ids []uint64) (n int) {
	for _, id := range m.Voters {
		if slices.Contains(ids, id) {
			n++
		}
	}
	return n
}

// verdict ends a round.
type verdict struct {
	Round     round    `json:"round"`
	Index     uint64   `json:"index"`
	Reports   []report `json:"reports"`
	Announced []uint64 `json:"announced"` // members that have announced the leader's apply version

	Next     mvcc.Position `json:"next"`
	Attempts int           `json:"attempts,omitempty"` // rounds that were spent on Next so far
	Ended    bool          `json:"ended,omitempty"`    // the pass is over
}
