package rules_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"hash/crc32"
	"testing"

	"sluice/server/features/diagnosis/rules"
	"sluice/server/report"
	"sluice/tests/testkit/trials"
)

var rewrite = flag.Bool("rewrite", false, "update testdata/answers.txt")

// A line has the seed, a checksum of the whole advice, and its summary.
func TestRecordedTrialsKeepTheirAdvice(t *testing.T) {
	var lines []string
	for _, trial := range trials.Recorded(t) {
		var recorded report.Report
		if err := json.Unmarshal(trial.Report, &recorded); err != nil {
			t.Fatal(err)
		}
		a := rules.Advise(recorded, report.Report{}).WithCommand(nil)
		whole, err := json.Marshal(a)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, fmt.Sprintf("%d %08x %s", trial.Seed, crc32.ChecksumIEEE(whole), a.Summary))
	}
	trials.CheckAnswers(t, lines, *rewrite)
}
