package join

import (
	"context"
	"testing"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
)

func TestOnlyAListedMemberWithAnotherStoreIsARival(t *testing.T) {
	listed := types.URLsMap{"m2": types.MustNewURLs(at(2, 0).PeerURLs)}
	for name, row := range map[string]struct {
		cluster uint64
		members []members.Member
		rival   bool
	}{
		"absent or empty":               {},
		"joining or leaving":            {clusterA, []members.Member{at(1, 1), at(2, 2)}, false},
		"a reused address":              {clusterB, []members.Member{at(9, 9)}, false},
		"first started alone":           {clusterB, []members.Member{at(2, 2)}, true},
		"first started with defaults":   {clusterA, []members.Member{at(2, 1)}, true},
		"forced, like this one":         {clusterA, []members.Member{at(2, 2)}, true},
		"the cluster that it came from": {clusterB, []members.Member{at(1, 7), at(2, 2), at(3, 3)}, true},
	} {
		r := Rivals{Env: worker.Env{ID: 1, Election: time.Minute}, ClusterID: clusterA}
		r.Cluster = func(context.Context, []string) (_ uint64, list []ask.Member, _ error) {
			for _, m := range row.members {
				list = append(list, ask.Member(m))
			}
			return row.cluster, list, nil
		}
		if found := r.search(t.Context(), listed, []members.Member{at(1, 1)}); len(found) > 0 != row.rival {
			t.Errorf("%s: got %v", name, found)
		}
	}
}
