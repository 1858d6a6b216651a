package damage

import (
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/runtime"
)

// diagnosis is what sluice doctor says before a start. Every start in this package is compared with one.
type diagnosis struct {
	report string
	sound  bool
	err    error
	moot   bool // with --auto-repair, the outcome also depends on the peers
}

func diagnose(t *testing.T, d *process.Daemon) (result diagnosis) {
	var walDir string
	for _, flag := range d.Extra {
		if dir, ok := strings.CutPrefix(flag, "--wal-dir="); ok {
			walDir = dir
		}
	}
	result.moot = slices.Contains(d.Extra, "--auto-repair")
	result.report, result.sound, result.err = runtime.Diagnose(t.Context(), d.Dir, walDir)
	return result
}

func (d diagnosis) wantAgreement(t *testing.T, start *outcome) {
	t.Helper()
	if d.moot {
		return
	}
	predictsRefusal := d.err != nil || strings.Contains(d.report, "The member cannot start")
	hasCommands := strings.Contains(d.report, "\n    ")
	if predictsRefusal != (start.verdict == refused) || d.err == nil && d.sound == hasCommands {
		t.Errorf("start: %s (%s); diagnosis: %v\n%s", start.verdict, start.detail, d.err, d.report)
	}
}
