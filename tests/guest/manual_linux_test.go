package guest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bench/process"
)

// section names the text between a heading of the manual and the next, and how many sh blocks it has.
type section struct {
	page, heading string
	blocks        int
}

var (
	certificateSteps = section{"production.md", "Create the certificates", 1}
	memberSteps      = section{"production.md", "Start the members", 2}
	userSteps        = section{"production.md", "Add users", 2}
	alertSteps       = section{"production.md", "Load the alerts", 1}
	restoreSteps     = section{"production.md", "Try a restore", 1}
	unitRollout      = section{"deployment.md", "systemd", 1}
	composeRollout   = section{"deployment.md", "Compose", 1}
)

// commands returns the section's blocks.
func (s section) commands(t *testing.T) (blocks []string) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(process.Root(), "docs", s.page))
	must(t, err)
	_, text, _ := strings.Cut(string(page), "## "+s.heading+"\n")
	text, _, _ = strings.Cut(text, "\n##")
	for _, rest := range strings.Split(text, "```sh\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		blocks = append(blocks, block)
	}
	if len(blocks) != s.blocks {
		t.Fatalf("%q in %s has %d blocks of commands, but the guest runs %d", s.heading, s.page, len(blocks), s.blocks)
	}
	return blocks
}

// This needs no guest, so CI notices an edit that would break the other tests.
func TestManualHasTheSectionsThatTheGuestRuns(t *testing.T) {
	for _, s := range []section{
		certificateSteps, memberSteps, userSteps, alertSteps, restoreSteps, unitRollout, composeRollout,
	} {
		s.commands(t)
	}
}
