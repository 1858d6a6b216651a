//go:build long

package deploy

import (
	"os/exec"
	"testing"

	"sluice/tests/testkit/external"
	"sluice/tests/testkit/need"
)

func TestAlertsFireOnlyWhenTheyShould(t *testing.T) {
	external.Need(t)
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		need.SkipMissing(t, err)
	}
	out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", "alerts_test.yaml", eachAlert).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
