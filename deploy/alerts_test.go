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

func TestEveryAlertHasARunbook(t *testing.T) {
	headings := strings.ReplaceAll(strings.ToLower(string(read(t, "../docs/runbooks.md"))), " ", "-")
	manual := string(read(t, "../docs/monitoring.md"))
	for _, a := range alerts(t) {
		if !strings.Contains(manual, "`"+a.Alert+"`") {
			t.Errorf("docs/monitoring.md does not name %s", a.Alert)
		}
		runbook := a.Annotations["runbook"]
		if strings.HasSuffix(runbook, "#{{ $labels.runbook }}") { // package condition tests those of the kinds
			continue
		}
		anchor, ok := strings.CutPrefix(runbook, "docs/runbooks.md#")
		if !ok || !strings.Contains(headings, "\n##-"+anchor+"\n") {
			t.Errorf("%s: its annotation runbook is %q, want a section of docs/runbooks.md", a.Alert, runbook)
		}
	}
}
