package repair

import (
	"errors"
	"fmt"
	"time"

	"sluice/internal/text"
	"sluice/runtime/workers/announce"
	"sluice/stages/persist/wal"
)

// core is the leader's record of its last permission to restart.
type core struct {
	holder uint64
	until  time.Time // by then the holder announces its repair, or has not used the permission
}

// peerState is what the leader knows of a member.
type peerState struct {
	id                     uint64
	voter, live, repairing bool
}

// permit lets requester restart if no other member is under repair and a quorum stays live without it. Fenced voters
// count: they still vote and append.
func (c *core) permit(now time.Time, hold time.Duration, requester uint64, cluster []peerState) error {
	if c.holder != requester && now.Before(c.until) {
		return fmt.Errorf("member %s is restarting for a repair", text.Hex(c.holder))
	}
	voters, live, known := 0, 0, false
	for _, p := range cluster {
		if p.voter {
			voters++
		}
		switch {
		case p.id == requester:
			known = true
		case p.repairing:
			return fmt.Errorf("member %s is under repair", text.Hex(p.id))
		case p.voter && p.live:
			live++
		}
	}
	if !known {
		return errNotMember
	}
	if live <= voters/2 {
		return fmt.Errorf("only %d of %d voters would stay live", live, voters)
	}
	c.holder, c.until = requester, now.Add(hold)
	return nil
}

// donorState is what decides whether a member gives its database to a requester.
type donorState struct {
	status           announce.Status
	enabled          bool // --auto-repair
	authEnabled      bool
	peersVerified    bool
	member, departed bool // about the requester
}

var (
	errDisabled   = errors.New("the donor runs without --auto-repair")
	errUnverified = errors.New("authentication is enabled, but the donor does not require peer certificates")
	errNotMember  = errors.New("the requester is not a member of the cluster")
	errFenced     = errors.New("the donor is fenced")
	errUnscrubbed = errors.New("the donor has no scrub pass that agreed with a majority")

	// ErrRemoved means that a peer knows this member as removed from the cluster.
	ErrRemoved = errors.New("the member under repair was removed from the cluster")
)

// admit returns the reason to refuse a requester with the given apply version, or nil.
//
// Unnoticed damage in a copy would be on two members, which could then outvote an intact one. A donor therefore needs
// an agreed pass.
func (d donorState) admit(applyVersion int) error {
	switch {
	case !d.enabled:
		return errDisabled
	case d.authEnabled && !d.peersVerified:
		return errUnverified
	case d.status.Fenced:
		return errFenced
	case d.departed:
		return ErrRemoved
	case !d.member:
		return errNotMember
	case d.status.ApplyVersion != applyVersion:
		return fmt.Errorf("the donor has apply version %d, the requester %d", d.status.ApplyVersion, applyVersion)
	case !d.status.PassAgreed:
		return errUnscrubbed
	}
	return nil
}

// supersedes reports whether a snapshot at index can replace a log that ends at last. A leader may have counted any
// entry of that log towards a quorum. Each is then either in the snapshot, or conflicts with it and never commits.
func supersedes(index, last uint64) bool { return index > last }

// installedState returns the hard state of a member that installs a snapshot at index from a donor in donorTerm.
//
// The term of the snapshot's last entry is not enough, because a later leader may have committed that entry. The
// member would still accept a deposed leader of a term in between. Raft responds to an append below its commit index
// with that index, so this leader would count the member as holding its own, conflicting entries.
func installedState(old wal.HardState, index, donorTerm uint64) wal.HardState {
	if donorTerm > old.Term {
		return wal.HardState{Term: donorTerm, Commit: index}
	}
	return wal.HardState{Term: old.Term, Vote: old.Vote, Commit: index}
}
