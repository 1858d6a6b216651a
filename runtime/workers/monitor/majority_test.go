package monitor

import (
	"errors"
	"slices"
	"testing"

	"sluice/stages/apply/mvcc"
	"sluice/stages/replicate/peer/ask"
)

var errUnreachable = errors.New("connection refused")

// The periodic check detects responses that conflict with the leader's hash.
//
// Rule: contract/disk-and-peer.md section 13.
func TestDiffering(t *testing.T) {
	own := ask.Hash{Revision: 9, HashRevision: 9, CompactRevision: 5, Hash: 7}
	later := ask.Hash{Revision: 12, HashRevision: 12, CompactRevision: 8, Hash: 70}
	peer := func(revision, compact int64, hash uint32) []peerHash {
		return []peerHash{{id: 2, err: errUnreachable}, {id: 3, hash: ask.Hash{
			Revision: revision, HashRevision: 9, CompactRevision: compact, Hash: hash,
		}}}
	}
	for i, c := range []struct {
		before, after ask.Hash
		peers         []peerHash
		want          uint64
	}{
		{own, own, peer(9, 5, 7), 0},
		{own, own, peer(9, 5, 8), 3},
		{own, own, peer(9, 4, 8), 0}, // not comparable
		{own, own, peer(10, 5, 7), 3},
		{own, own, peer(9, 6, 7), 3},
		{own, later, peer(12, 8, 8), 0},
		{own, later, peer(13, 5, 7), 3},
		{own, ask.Hash{Revision: 9, HashRevision: 9, CompactRevision: 5, Hash: 8}, peer(9, 5, 7), 1},
		{own, ask.Hash{Revision: 9, HashRevision: 9, CompactRevision: 6, Hash: 8}, peer(9, 5, 7), 0},
	} {
		if id, reason := differing(1, c.before, c.after, c.peers); id != c.want || (reason == "") != (id == 0) {
			t.Errorf("case %d: %d, %q, want %d", i, id, reason, c.want)
		}
	}
}

// The compaction check blames the minority, or an unknown member if there is no majority.
func TestMinorities(t *testing.T) {
	own := mvcc.CompactionHash{Hash: 7, Previous: 5, Revision: 9}
	peer := func(id uint64, compact int64, hash uint32) peerHash {
		return peerHash{id: id, hash: ask.Hash{CompactRevision: compact, Hash: hash}}
	}
	silent := peerHash{id: 9, err: errUnreachable}
	for i, c := range []struct {
		peers    []peerHash
		corrupt  []uint64
		complete bool
	}{
		{[]peerHash{peer(2, 5, 7), peer(3, 5, 7)}, nil, true},
		{[]peerHash{peer(2, 5, 7), silent}, nil, false},
		{[]peerHash{peer(2, 5, 7), peer(3, 4, 8)}, nil, false},
		{[]peerHash{peer(2, 5, 7), peer(3, 5, 8)}, []uint64{3}, true},
		{[]peerHash{peer(2, 5, 8), peer(3, 5, 8)}, []uint64{1}, true},
		{[]peerHash{peer(2, 5, 8), peer(3, 5, 9)}, []uint64{0}, true},
		{[]peerHash{peer(2, 5, 8), silent}, []uint64{0}, false},
		{[]peerHash{peer(2, 5, 8)}, []uint64{0}, true},
	} {
		corrupt, complete := minorities(1, own, c.peers)
		if !slices.Equal(corrupt, c.corrupt) || complete != c.complete {
			t.Errorf("case %d: %d, %t", i, corrupt, complete)
		}
	}
}

func TestPeriodicCheckNamesMembersOutsideTheMajority(t *testing.T) {
	report := func(revision, compact int64, hash uint32) peerHash {
		return peerHash{hash: ask.Hash{
			Revision: revision, HashRevision: 9, CompactRevision: compact, Hash: hash,
		}}
	}
	same, other, third := report(9, 5, 7), report(9, 5, 8), report(9, 5, 9)
	ahead, compacted, silent := report(10, 5, 7), report(9, 6, 1), peerHash{err: errUnreachable}
	for name, c := range map[string]struct {
		peers []peerHash // members 2 and up; member 1 leads
		want  []uint64
	}{
		"all agree":                {[]peerHash{same, same}, nil},
		"follower compacts later":  {[]peerHash{same, report(9, 4, 1)}, nil},
		"follower differs":         {[]peerHash{same, other}, []uint64{3}},
		"leader differs":           {[]peerHash{other, other}, []uint64{1}},
		"all differ":               {[]peerHash{other, third}, []uint64{0}},
		"one against one":          {[]peerHash{other, silent}, []uint64{0}},
		"two against two":          {[]peerHash{same, other, other}, []uint64{0}},
		"two of five differ":       {[]peerHash{other, other, third, other}, []uint64{1, 4}},
		"follower is ahead":        {[]peerHash{ahead, same}, []uint64{2}},
		"leader lost a revision":   {[]peerHash{ahead, ahead}, []uint64{1}},
		"leader lost a compaction": {[]peerHash{compacted, compacted}, []uint64{1}},
		"ahead without a majority": {[]peerHash{ahead, silent}, []uint64{0}},
	} {
		for i := range c.peers {
			c.peers[i].id = uint64(i + 2)
		}
		if got := corruptMembers(1, same.hash, same.hash, c.peers); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
