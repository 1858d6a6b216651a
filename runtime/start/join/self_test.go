package join

import (
	"testing"

	"sluice/stages/apply/members"
)

func TestOnlyALeaderOrAMajorityOfTheSameClusterPreventsForcing(t *testing.T) {
	self := at(1, 1)
	for name, row := range map[string]struct {
		m2, m3 response
		want   bool
	}{
		"a leader":           {silent, view(clusterA, 3, 1, self), true},
		"an election":        {view(clusterA, 2, 0, self), view(clusterA, 3, 0, self), true},
		"one other survivor": {empty(2), view(clusterA, 3, 0, self), false},
		"one lacks its data": {response{Cluster: clusterA, Member: 2}, view(clusterA, 3, 0, self), false},
		"another cluster":    {view(clusterB, 2, 0), view(clusterB, 3, 1), false},
		"peers without auto": {view(clusterA, 0, 0, self), view(clusterA, 0, 0, self), true},
		"nobody":             {silent, silent, false},
	} {
		if got := hasQuorum(viewsOf(clusterA, []members.Member{at(2, 2), at(3, 3)}, []response{row.m2, row.m3})); got != row.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
