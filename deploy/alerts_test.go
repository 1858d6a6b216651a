package deploy

import (
	"os/exec"
	"strings"
	"testing"

	"sluice/bench/process"
)

func TestAlertsFireOnlyWhenTheyShould(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		process.SkipMissing(t, err)
	}
	out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", "alerts_test.yaml").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestAlertsPointToExistingRunbooks(t *testing.T) {
	linked := 0
	for _, a := range alerts(t) {
		page, anchor, ok := strings.Cut(a.Annotations["runbook"], "#")
		if !ok {
			continue
		}
		linked++
		headings := strings.ReplaceAll(strings.ToLower(string(read(t, "../"+page))), " ", "-")
		if !strings.Contains(headings, "#-"+anchor+"\n") {
			t.Errorf("%s: %s has no heading for #%s", a.Alert, page, anchor)
		}
	}
	if linked == 0 {
		t.Error("no alert names a runbook")
	}
}
