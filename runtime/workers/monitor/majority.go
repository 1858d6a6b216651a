package monitor

import (
	"slices"

	"sluice/stages/apply/mvcc"
	"sluice/stages/replicate/peer/ask"
)

// unknownMember stands for the corrupt member when members disagree and no majority shows which side is right.
const unknownMember uint64 = 0

// outvoted takes member IDs grouped by what they reported and returns those outside the majority of a cluster of the
// given size, ascending. It returns nil if all agree and unknownMember if no group is a majority. Learners count:
// each holds a full copy of the data.
func outvoted[Report comparable](groups map[Report][]uint64, size int) []uint64 {
	if len(groups) <= 1 {
		return nil
	}
	var minority []uint64
	decided := false
	for _, ids := range groups {
		if len(ids) > size/2 {
			decided = true
		} else {
			minority = append(minority, ids...)
		}
	}
	if !decided {
		return []uint64{unknownMember}
	}
	slices.Sort(minority)
	return minority
}

// compareHashes returns the members whose hash is outvoted, and whether every peer could be compared. Hashes are
// comparable only at the same compact revision.
func compareHashes(local uint64, own ask.Hash, peers []peerHash) (corrupt []uint64, complete bool) {
	groups := map[uint32][]uint64{own.Hash: {local}}
	complete = true
	for _, p := range peers {
		if p.err != nil || p.hash.CompactRevision != own.CompactRevision {
			complete = false
			continue
		}
		groups[p.hash.Hash] = append(groups[p.hash.Hash], p.id)
	}
	return outvoted(groups, len(peers)+1), complete
}

// minorities is compareHashes for the hash of a compaction.
func minorities(leader uint64, own mvcc.CompactionHash, peers []peerHash) (corrupt []uint64, complete bool) {
	return compareHashes(leader, ask.Hash{Hash: own.Hash, CompactRevision: own.Previous}, peers)
}

// differing returns the first member whose response conflicts with the leader's, 0 for none, and the broken rule.
// Either side may be the corrupt one. before and after are the leader's own hashes; the peers were asked in between
// for the revision of before.
func differing(leader uint64, before, after ask.Hash, peers []peerHash) (id uint64, reason string) {
	if hashChanged(before, after) {
		return leader, "found hash mismatch"
	}
	for _, p := range peers {
		switch {
		case p.err != nil:
		case p.hash.Revision > after.Revision:
			return p.id, "revision from follower must be less than or equal to leader's"
		case p.hash.CompactRevision > after.CompactRevision:
			return p.id, "compact revision from follower must be less than or equal to leader's"
		case p.hash.CompactRevision == before.CompactRevision && p.hash.Hash != before.Hash:
			return p.id, "same compact revision then hashes must match"
		}
	}
	return 0, ""
}

// corruptMembers returns the members that a periodic check raises the alarm for. It takes the arguments of differing.
func corruptMembers(leader uint64, before, after ask.Hash, peers []peerHash) []uint64 {
	if hashChanged(before, after) {
		return []uint64{leader}
	}
	if corrupt, _ := compareHashes(leader, before, peers); len(corrupt) > 0 {
		return corrupt
	}
	// No peer can be ahead of a later linearizable read. If a majority is, the leader has lost data.
	groups := map[bool][]uint64{false: {leader}}
	for _, p := range peers {
		if p.err == nil {
			ahead := p.hash.Revision > after.Revision || p.hash.CompactRevision > after.CompactRevision
			groups[ahead] = append(groups[ahead], p.id)
		}
	}
	return outvoted(groups, len(peers)+1)
}

// hashChanged reports whether one member gave two hashes for the same range of revisions.
func hashChanged(before, after ask.Hash) bool {
	return before.HashRevision == after.HashRevision && before.CompactRevision == after.CompactRevision &&
		before.Hash != after.Hash
}
