package status

import (
	"strings"
	"testing"

	"sluice/internal/condition"
	"sluice/server/report"
)

func TestEachMembersShareOfTracesIsPrintedOnce(t *testing.T) {
	const share = "exported 3 of 4 traces (75 %) in the last minute."
	for finding, features := range map[string]report.Features{
		share: {},
		"exported 3 of 5 traces (60 %) in the last minute.":      {}, // the counters were read again for the finding
		"drops log lines, because an output is blocked or full.": {LogDropping: true},
		"cannot export its traces. Its log has the reason.":      {ExportFailing: true},
	} {
		features.Traces = share
		f := &report.Figures{Features: &features}
		out := clusterText(&report.Cluster{
			Members:  []report.Member{{ID: "1", Name: "m1", Figures: f}, {ID: "2", Name: "m2", Figures: f}},
			Findings: condition.About("1", "m1", condition.Telemetry.Warn("{member} %s", finding)),
		})
		if strings.Count(out, "m1 exported") != 1 || strings.Count(out, "m2 exported") != 1 {
			t.Errorf("want one sentence for each member:\n%s", out)
		}
	}
}
