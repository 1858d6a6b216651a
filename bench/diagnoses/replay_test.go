package diagnoses

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"sluice/server/features/diagnosis/rules"
	"sluice/server/report"
	"sluice/tests/testkit"
	"sluice/tests/testkit/trials"
)

// With -v, it prints the diagnoses that are not right.
func TestAdviceIsRightOrDoubtfulInTheRecordedTrials(t *testing.T) {
	recorded, counts := trials.Recorded(t), map[score]float64{}
	for _, trial := range recorded {
		var recorded report.Report
		testkit.Check(t, json.Unmarshal(trial.Report, &recorded))
		advice := rules.Advise(recorded, report.Report{})
		s := scoreAdvice(trial.Causes, advice)
		counts[s]++
		if s != right {
			t.Logf("%s %d: %s\n%s", s, trial.Seed, trial.Plan, advice.Text())
		}
	}
	t.Log(counts)
	if n := float64(len(recorded)); counts[right] < rightMin*n || counts[wrong] > wrongMax*n {
		t.Errorf("of %.0f diagnoses: %v", n, counts)
	}
}

func TestEverySituationIsRecorded(t *testing.T) {
	recorded, situations := trials.Recorded(t), slices.Clone(faults)
	for _, i := range incidents {
		situations = append(situations, i.name)
	}
	for _, s := range situations {
		if !slices.ContainsFunc(recorded, func(r trials.Trial) bool { return strings.Contains(r.Plan, string(s)+" ") }) {
			t.Errorf("record a trial of %q", s)
		}
	}
}

func TestRecordedTrialsNameNoDirectory(t *testing.T) {
	for _, trial := range trials.Recorded(t) {
		for _, root := range []string{"/dev/", "/tmp/", "/home/", "/root/", "/run/"} {
			if bytes.Contains(trial.Report, []byte(root)) {
				t.Errorf("trial %d has a path below %s", trial.Seed, root)
			}
		}
	}
}
