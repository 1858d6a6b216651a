package status

import (
	"strings"
	"testing"

	"sluice/server/diagnosis/statuspage"
)

func TestEachMembersWriteAndSyncTimesAreShown(t *testing.T) {
	busy := &statuspage.Figures{
		Requests: []statuspage.Request{
			{Method: "Txn", Took: statuspage.Spread{P99: 167_840}}, {Method: "Compact", Took: statuspage.Spread{P99: 9e6}},
		},
		Stages: []statuspage.Stage{{Name: "persist", Fsync: &statuspage.Spread{Count: 9, P50: 80_000, P99: 90_000}}},
	}
	text := clusterText(&statuspage.Cluster{Members: []statuspage.Member{
		{Name: "m1", Reach: statuspage.Live, Figures: &statuspage.Figures{}}, {Name: "m2", Reach: statuspage.Live, Figures: busy},
	}})
	if !strings.Contains(strings.Join(strings.Fields(text), " "), "SYNC P99 m1 - - - m2 ~170 ms ~80 ms ~90 ms") {
		t.Error(text)
	}
}
