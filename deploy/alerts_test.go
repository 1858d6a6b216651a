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
		runbook := a.Annotations["runbook"]
		anchor, ok := strings.CutPrefix(runbook, "docs/runbooks.md#")
		if !ok || !strings.Contains(headings, "\n##-"+anchor+"\n") {
			t.Errorf("%s: its annotation runbook is %q, want a section of docs/runbooks.md", a.Alert, runbook)
		}
		if link := "[`" + a.Alert + "`](runbooks.md#" + anchor + ")"; !strings.Contains(manual, link) {
			t.Errorf("the table of alerts in docs/monitoring.md lacks %s", link)
		}
	}
}
