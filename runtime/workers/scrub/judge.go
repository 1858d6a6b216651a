package scrub

import (
	"fmt"
	"slices"
	"strings"
)

// witnessesMin is the number of agreeing voters without which nobody is fenced. One against one decides nothing.
const witnessesMin = 2

// judgement is the conclusion that every member draws from a verdict.
type judgement struct {
	mismatch bool    // two reports differ, or one has a fault
	majority *report // one of the majority's reports; nil if there is no majority
	binding  bool    // the majority may fence those that differ
}

// support counts the voters behind a report, by the membership in that report.
type support struct{ agreeing, unfenced, precautionary, repaired, opposed, differing int }

// witnesses counts the agreeing voters that were never outvoted. A repaired one would repeat its donor's damage, so it
// does not count against a voter that differs and was never outvoted either.
func (s support) witnesses() int {
	if s.differing > 0 {
		return s.unfenced + s.precautionary
	}
	return s.unfenced + s.precautionary + s.repaired
}

func (v *verdict) supportFor(r *report) (s support) {
	for i := range v.Reports {
		switch o := &v.Reports[i]; {
		case !o.sound() || !slices.Contains(r.Membership.Voters, o.Member):
		case !o.agrees(r) && !o.Fenced:
			s.opposed++
			s.differing++
		case !o.agrees(r) && o.Precautionary:
			s.differing++
		case o.agrees(r):
			s.agreeing++
			switch {
			case !o.Fenced:
				s.unfenced++
			case o.Repaired:
				s.repaired++
			case o.Precautionary:
				s.precautionary++
			}
		}
	}
	return s
}

// judge finds the majority. A majority of unfenced voters can fence a member. A majority that needs fenced voters can
// only confirm them. It counts in two cases:
//
//   - An unfenced voter is part of it, and none opposes it. A member that was outvoted by mistake can then return
//     while another voter is down.
//   - It needs no outvoted voter. Otherwise one event that fences all members would fence them for good.
func (v *verdict) judge() (j judgement) {
	var distinct, strong, weak []*report
	for i := range v.Reports {
		r := &v.Reports[i]
		j.mismatch = j.mismatch || r.Fault != ""
		if !r.sound() || slices.ContainsFunc(distinct, r.agrees) {
			continue
		}
		distinct = append(distinct, r)
		switch s, majority := v.supportFor(r), r.Membership.majority(); {
		case s.unfenced >= max(majority, witnessesMin):
			strong = append(strong, r)
		case s.agreeing >= majority && s.unfenced > 0 && s.opposed == 0, s.witnesses() >= majority:
			weak = append(weak, r)
		}
	}
	j.mismatch = j.mismatch || len(distinct) > 1
	switch { // there can be two majorities if memberships differ
	case len(strong) == 1:
		// During an upgrade, a bug that the older members share must not outvote a correct member.
		m := strong[0].Membership
		j.majority, j.binding = strong[0], m.countVoters(v.Announced) == len(m.Voters)
	case len(strong) == 0 && len(weak) == 1:
		j.majority = weak[0]
	}
	return j
}

// confirms reports whether r agrees with the majority.
func (j judgement) confirms(r *report) bool { return j.majority != nil && r.agrees(j.majority) }

// refutes reports whether r has a fault or differs from the majority.
func (j judgement) refutes(r *report) bool {
	return r.Fault != "" || r.sound() && j.majority != nil && !r.agrees(j.majority)
}

func (v *verdict) reportOf(member uint64) *report {
	if i := slices.IndexFunc(v.Reports, func(r report) bool { return r.Member == member }); i >= 0 {
		return &v.Reports[i]
	}
	return nil
}

// difference describes how r differs from the majority's report. It names no keys or values.
func difference(r, majority *report) string {
	a, b := r.Digest, majority.Digest
	var parts []string
	add := func(differs bool, part string) {
		if differs {
			parts = append(parts, part)
		}
	}
	add(!r.Membership.equal(majority.Membership), "membership")
	if r.Fault != "" {
		return strings.Join(append(parts, "its own check failed"), ", ")
	}
	add(a.Revision != b.Revision, fmt.Sprintf("revision %d instead of %d", a.Revision, b.Revision))
	add(a.CompactRevision != b.CompactRevision,
		fmt.Sprintf("compaction revision %d instead of %d", a.CompactRevision, b.CompactRevision))
	add(a.Hash != b.Hash || a.Bytes != b.Bytes || a.Next != b.Next, "keys or values")
	add(a.Auth != b.Auth, "users or roles")
	add(a.Alarms != b.Alarms, "alarms")
	add(a.Leases != b.Leases, "leases")
	return strings.Join(parts, ", ")
}
