package deploy

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"testing"
)

// uses are the first words of the README's headings for the four uses, in order.
var uses = []string{"Deploy", "Trace", "Tune", "Benchmark"}

// readmeVariable names another README than the current one, for TestReadmeUses.
const readmeVariable = "SLUICE_README"

// readmeStep is a command, with the lines that the README shows of its output.
type readmeStep struct {
	command string
	output  []string
}

// readmeText returns the README under test.
func readmeText(t *testing.T) string {
	t.Helper()
	return string(read(t, cmp.Or(os.Getenv(readmeVariable), "../README.md")))
}

// readmeSteps returns the commands of the README's sh and console blocks, by the first word of their heading.
func readmeSteps(t *testing.T) map[string][]readmeStep {
	t.Helper()
	steps := map[string][]readmeStep{}
	var heading, fence string
	for line := range strings.Lines(readmeText(t)) {
		switch line = strings.TrimSpace(line); {
		case line == "":
		case fence != "" && line == "```":
			fence = ""
		case fence == "```sh" && !strings.HasPrefix(line, "#"), fence == "```console" && strings.HasPrefix(line, "$ "):
			steps[heading] = append(steps[heading], readmeStep{command: strings.TrimPrefix(line, "$ ")})
		case fence == "```console":
			last := &steps[heading][len(steps[heading])-1]
			last.output = append(last.output, strings.TrimSuffix(line, " ..."))
		case fence == "" && strings.HasPrefix(line, "```"):
			fence = line
		case fence == "" && strings.HasPrefix(line, "#"):
			heading, _, _ = strings.Cut(strings.TrimLeft(line, "# "), " ")
			heading = strings.TrimRight(heading, ",:")
		}
	}
	return steps
}

// readmeCommand returns the first command under a heading that contains part.
func readmeCommand(t *testing.T, heading, part string) string {
	t.Helper()
	steps := readmeSteps(t)[heading]
	i := slices.IndexFunc(steps, func(s readmeStep) bool { return strings.Contains(s.command, part) })
	if i < 0 {
		t.Fatalf("README.md has no command with %q under the heading %s, only %q", part, heading, steps)
	}
	return steps[i].command
}

// The installation test runs whatever the README says. This test makes sure that it says enough.
func TestReadmeShowsInstallationAndFourUses(t *testing.T) {
	for heading, parts := range map[string][]string{
		"Install":   {"export CGO_ENABLED=0", "git clone URL ", "go install", "export PATH="},
		"Deploy":    {"sluice local", "etcdctl put", "sluice status"},
		"Trace":     {"sluice local --jaeger", "--slow-disk m1=", "sluice status", "etcdctl put"},
		"Tune":      {"--slow-disk", "sluice bench", "--advise", "--cluster"},
		"Benchmark": {"--json", "--against"},
	} {
		for _, part := range parts {
			readmeCommand(t, heading, part)
		}
	}
}
