package status

import (
	"strings"
	"testing"

	"sluice/server/diagnosis/pipeline"
)

func TestEachMembersWriteAndSyncTimesAreShown(t *testing.T) {
	busy := &pipeline.Figures{
		Requests: []pipeline.Request{
			{Method: "Txn", Took: pipeline.Spread{P99: 167_840}}, {Method: "Compact", Took: pipeline.Spread{P99: 9e6}},
		},
		Stages: []pipeline.Stage{{Name: "persist", Fsync: &pipeline.Spread{Count: 9, P50: 80_000, P99: 90_000}}},
	}
	text := clusterText(&pipeline.Cluster{Members: []pipeline.Member{
		{Name: "m1", Reach: pipeline.Live, Figures: &pipeline.Figures{}}, {Name: "m2", Reach: pipeline.Live, Figures: busy},
	}})
	if !strings.Contains(strings.Join(strings.Fields(text), " "), "SYNC P99 m1 - - - m2 ~170 ms ~80 ms ~90 ms") {
		t.Error(text)
	}
}
