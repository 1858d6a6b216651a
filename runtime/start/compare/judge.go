package compare

import (
	"fmt"
	"slices"
	"strings"

	"sluice/stages/apply"
)

// digest is equal on members that have applied the same entries.
type digest struct {
	apply.Fingerprint
	History uint64 `json:"history"`
}

// report is a peer's digest.
type report struct {
	member  uint64
	digest  digest
	serving bool
}

type outcome int

const (
	unopposed outcome = iota
	confirmed
	outvoted
	disputed
)

// standing is how much evidence it takes to fence a member.
type standing int

const (
	starting standing = iota // any peer that differs
	serving                  // a peer that differs, and serves too
	settled                  // a majority
)

// judge decides about the member self, whose digest is own. With outvoted and disputed, it also returns an opponent.
func judge(self uint64, own digest, s standing, voters []uint64, reports []report) (outcome, report) {
	all := append(slices.Clone(reports), report{member: self, digest: own})
	hasMajority := func(d digest) bool {
		n := 0
		for _, r := range all {
			if r.digest == d && slices.Contains(voters, r.member) {
				n++
			}
		}
		return n > len(voters)/2
	}
	if hasMajority(own) {
		return confirmed, report{}
	}
	result, opponent := unopposed, report{}
	for _, r := range reports {
		switch {
		case r.digest == own:
		case hasMajority(r.digest):
			return outvoted, r
		case s == starting || s == serving && r.serving:
			result, opponent = disputed, r
		}
	}
	return result, opponent
}

// difference describes how d differs from other. It names no keys or values.
func (d digest) difference(other digest) string {
	var parts []string
	add := func(differs bool, part string) {
		if differs {
			parts = append(parts, part)
		}
	}
	add(d.Revision != other.Revision, fmt.Sprintf("revision %d instead of %d", d.Revision, other.Revision))
	add(d.CompactRevision != other.CompactRevision,
		fmt.Sprintf("compaction revision %d instead of %d", d.CompactRevision, other.CompactRevision))
	add(d.History != other.History, "keys or values")
	add(d.Auth != other.Auth, "users or roles")
	add(d.Alarms != other.Alarms, "alarms")
	add(d.Leases != other.Leases, "leases")
	add(d.Members != other.Members || d.Member != other.Member, "membership")
	return strings.Join(parts, ", ")
}
