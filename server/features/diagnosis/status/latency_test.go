package status

import (
	"strings"
	"testing"

	"sluice/server/report"
)

func TestEachMembersWriteAndSyncTimesAreShown(t *testing.T) {
	busy := &report.Figures{
		Requests: []report.Request{
			{Method: "Txn", Took: report.Spread{P99: 167_840}}, {Method: "Compact", Took: report.Spread{P99: 9e6}},
		},
		Stages: []report.Stage{{Name: "persist", Fsync: &report.Spread{Count: 9, P50: 80_000, P99: 90_000}}},
	}
	text := clusterText(&report.Cluster{Members: []report.Member{
		{Name: "m1", Reach: report.Live, Figures: &report.Figures{}}, {Name: "m2", Reach: report.Live, Figures: busy},
	}})
	if !strings.Contains(strings.Join(strings.Fields(text), " "), "SYNC P99 m1 - - - m2 ~170 ms ~80 ms ~90 ms") {
		t.Error(text)
	}
}
