//go:build integration || long

package guest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bench/programs"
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
	unitRollout      = section{"upgrading.md", "systemd", 1}
	composeRollout   = section{"upgrading.md", "Compose", 1}
)

const chartPage = "../deploy/chart/README.md"

// step is a part of a test: the manual's commands, and the checks around them.
type step struct{ name, script string }

func (s section) text(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(programs.Root(), "docs", s.page))
	must(t, err)
	_, text, _ := strings.Cut(string(page), "## "+s.heading+"\n")
	text, _, _ = strings.Cut(text, "\n##")
	return text
}

// commands returns the section's blocks.
func (s section) commands(t *testing.T) (blocks []string) {
	t.Helper()
	for _, rest := range strings.Split(s.text(t), "```sh\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		blocks = append(blocks, block)
	}
	if len(blocks) != s.blocks {
		t.Fatalf("%q in %s has %d blocks of commands, but the guest runs %d", s.heading, s.page, len(blocks), s.blocks)
	}
	return blocks
}

// blocksUnder joins the commands of sections that have one block each. The result starts and ends with a newline.
func blocksUnder(t *testing.T, page string, headings ...string) string {
	t.Helper()
	script := "\n"
	for _, heading := range headings {
		script += section{page, heading, 1}.commands(t)[0]
	}
	return script
}

// This needs no guest, so CI notices an edit that would break the other tests.
func TestManualHasTheSectionsThatTheGuestRuns(t *testing.T) {
	for _, s := range []section{
		certificateSteps, memberSteps, userSteps, alertSteps, restoreSteps, unitRollout, composeRollout,
	} {
		s.commands(t)
	}
	staticPodSteps(t)
	plainChartSteps(t)
	secureChartSteps(t)
	takeoverSteps(t)
}
