package api

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/internal/releases"
	"sluice/internal/testkit"
	"sluice/internal/testkit/external"
)

const addedFile = "testdata/added.txt"

var rewrite = flag.Bool("rewrite", false, "write the additions since the latest release to "+addedFile)

// harmless matches the changes that apidiff calls incompatible, but that break no program.
var harmless = regexp.MustCompile(strings.Join([]string{
	`^server/config\.(GitSHA|Own|Version): value changed`,
	`^stages/`, // the manual offers no stage to other programs
	// These types are internal, so no program can name them. Their methods are still compared.
	`^internal/findings\.Finding\.(Kind|Level): changed from (Kind|Level) to sluice/internal/condition\.(Kind|Level)$`,
}, "|"))

func TestAPIKeepsEveryReleaseAndGrowsOnlyOnPurpose(t *testing.T) {
	trees := []string{process.Root()}
	for _, r := range releases.All() {
		trees = append(trees, export(t, r))
	}
	var added []string
	for _, c := range compare(t, trees...) {
		switch {
		case !c.compatible && !harmless.MatchString(c.message):
			t.Errorf("this breaks programs for %s: %s", c.tree, c.message)
		case c.compatible && c.tree == releases.Latest().Version:
			added = append(added, c.message+"\n")
		}
	}
	if *rewrite {
		testkit.Check(t, os.WriteFile(addedFile, []byte(strings.Join(added, "")), 0o644))
	}
	text, err := os.ReadFile(addedFile)
	testkit.Check(t, err)
	listed := slices.Collect(strings.Lines(string(text)))
	for _, line := range added {
		if !slices.Contains(listed, line) {
			t.Errorf("%sOnce released, this must stay. If users need it, run this test with -rewrite; "+
				"otherwise use an internal package.", line)
		}
	}
	for _, line := range listed {
		if !slices.Contains(added, line) {
			t.Errorf("%sThis is no longer an addition: run this test with -rewrite.", line)
		}
	}
}

func TestChangesAreFoundBehindAliasesAndAfterAMove(t *testing.T) {
	tree := func(home, parameters, fields string) string {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"go.mod": "module sluice\n",
			"p/p.go": fmt.Sprintf("package p\nimport %q\ntype T = q.T\nfunc F(%s) {}\n", "sluice/"+home, parameters),
			home + "/q.go": fmt.Sprintf(
				"package q\ntype T struct{ U []U }\ntype U struct{ %s }\ntype V struct{ %[1]s }\n", fields),
		} {
			testkit.Check(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o700))
			testkit.Check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		return dir
	}
	var got []string
	for _, c := range compare(t, tree("internal/q", "int", "A string; B int"), tree("p/internal/q", "", "A int")) {
		got = append(got, fmt.Sprint(c.message, " ", c.compatible))
	}
	want := []string{
		"internal/q.U.A: changed from int to string false",
		"internal/q.U.B: added true",
		"p.F: changed from func() to func(int) false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// export returns a directory with the source of a release, named after its version.
func export(t *testing.T, r releases.Release) string {
	external.Need(t)
	if err := exec.Command("git", "-C", process.Root(), "cat-file", "-e", r.Commit).Run(); err != nil {
		process.SkipMissing(t, fmt.Errorf("the git history lacks release %s: %w", r.Version, err))
	}
	dir := filepath.Join(t.TempDir(), r.Version)
	testkit.Check(t, os.Mkdir(dir, 0o700))
	const script = `git -C "$1" archive "$2" '*.go' '*go.mod' ':!*_test.go' | tar -x -C "$3"`
	cmd := exec.Command("bash", "-o", "pipefail", "-c", script, "bash", process.Root(), r.Commit, dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("export %s: %v\n%s", r.Version, err, out)
	}
	return dir
}

// change is a difference from an older tree.
type change struct {
	tree, message string
	compatible    bool
}

// compare returns how the first tree differs from each of the others.
func compare(t *testing.T, trees ...string) (changes []change) {
	external.Need(t)
	tool := filepath.Join(process.Root(), "tests", "tools", "apidiff")
	if out, err := exec.Command("go", "-C", tool, "list", "-deps").CombinedOutput(); offline.Match(out) {
		process.SkipMissing(t, fmt.Errorf("download apidiff: %w\n%s", err, out))
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"-C", tool, "run", "."}, trees...)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("apidiff: %v\n%s", err, &stderr)
	}
	for line := range strings.Lines(string(out)) {
		fields := strings.SplitN(strings.TrimSpace(line), "\t", 3)
		changes = append(changes, change{fields[0], fields[2], fields[1] == "compatible"})
	}
	return changes
}

// offline matches what the go command prints when it cannot reach a module proxy.
var offline = regexp.MustCompile(`dial tcp|proxyconnect|module lookup disabled|TLS handshake timeout`)
