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

// readmeCommands returns the lines of the README's sh blocks, by the first word of their heading.
func readmeCommands(t *testing.T) map[string][]string {
	t.Helper()
	commands := map[string][]string{}
	var heading, fence string
	for line := range strings.Lines(string(read(t, cmp.Or(os.Getenv(readmeVariable), "../README.md")))) {
		switch line = strings.TrimSpace(line); {
		case line == "":
		case fence != "" && line == "```":
			fence = ""
		case fence == "```sh" && !strings.HasPrefix(line, "#"):
			commands[heading] = append(commands[heading], line)
		case fence == "" && strings.HasPrefix(line, "```"):
			fence = line
		case fence == "" && strings.HasPrefix(line, "#"):
			heading, _, _ = strings.Cut(strings.TrimLeft(line, "# "), " ")
			heading = strings.TrimRight(heading, ",:")
		}
	}
	return commands
}

// readmeCommand returns the first command under a heading that contains part.
func readmeCommand(t *testing.T, heading, part string) string {
	t.Helper()
	lines := readmeCommands(t)[heading]
	i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, part) })
	if i < 0 {
		t.Fatalf("README.md has no sh block with %q under the heading %s, only %q", part, heading, lines)
	}
	return lines[i]
}

// The installation test runs whatever the README says. This test makes sure that it says enough.
func TestReadmeShowsInstallationAndFourUses(t *testing.T) {
	for heading, parts := range map[string][]string{
		"Install":   {"git clone URL ", "go install"},
		"Deploy":    {"sluice local", "etcdctl put"},
		"Trace":     {"sluice local --jaeger", "etcdctl put"},
		"Tune":      {"--advise", "--cluster"},
		"Benchmark": {"sluice bench --endpoints"},
	} {
		for _, part := range parts {
			readmeCommand(t, heading, part)
		}
	}
}
