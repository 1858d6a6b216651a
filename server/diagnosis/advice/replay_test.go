package advice_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"hash/crc32"
	"testing"

	"sluice/server/diagnosis/statuspage"
	"sluice/tests/testkit/trials"
)

var rewrite = flag.Bool("rewrite", false, "update testdata/answers.txt")

// A line has the seed, a checksum of the whole advice, and its summary.
func TestRecordedTrialsKeepTheirAdvice(t *testing.T) {
	var lines []string
	for _, trial := range trials.Recorded(t) {
		var report statuspage.Report
		if err := json.Unmarshal(trial.Report, &report); err != nil {
			t.Fatal(err)
		}
		a := report.Advise(statuspage.Report{}).WithCommand(nil)
		whole, err := json.Marshal(a)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, fmt.Sprintf("%d %08x %s", trial.Seed, crc32.ChecksumIEEE(whole), a.Summary))
	}
	trials.CheckAnswers(t, lines, *rewrite)
}
