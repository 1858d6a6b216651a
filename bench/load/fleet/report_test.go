package fleet

import (
	"strings"
	"testing"
)

func TestSummaryNamesThePhasesFromWhichTheHypervisorTookTime(t *testing.T) {
	r := Result{Trials: []*Trial{{Nodes: 1, Phases: []PhaseResult{
		{Name: NameSteady, Seconds: 10, Usage: Usage{Stolen: 8}},
		{Name: NameBurst, Seconds: 10, Usage: Usage{Stolen: 0.1}},
	}}}}
	text := strings.Join(r.summary(), "\n")
	if !strings.Contains(text, "In steady, the hypervisor took 0.8 cores") || strings.Contains(text, "In burst") {
		t.Errorf("the summary is:\n%s", text)
	}
}
