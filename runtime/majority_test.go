package runtime

import (
	"slices"
	"testing"
)

func TestPeriodicCheckNamesMembersOutsideTheMajority(t *testing.T) {
	report := func(revision, compact int64, hash uint32) peerHash {
		return peerHash{hash: NeighbourHash{Revision: revision, HashRevision: 9, CompactRevision: compact, Hash: hash}}
	}
	same, other, third := report(9, 5, 7), report(9, 5, 8), report(9, 5, 9)
	ahead, compacted, silent := report(10, 5, 7), report(9, 6, 1), peerHash{err: errSilent}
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
