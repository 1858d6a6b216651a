package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit/external"
	"sluice/tests/testkit/need"
)

// run runs a program in dir, with further environment variables, and returns its stdout and stderr.
func run(t *testing.T, dir string, environ []string, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), environ...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

// needTools skips the test if a program is not installed.
func needTools(t *testing.T, programs ...string) {
	t.Helper()
	external.Need(t)
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			need.SkipMissing(t, err)
		}
	}
}

// gitEnviron isolates git from the developer's identity, hooks and signing settings.
var gitEnviron = []string{
	"GIT_CONFIG_GLOBAL=" + os.DevNull, "GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.com",
	"GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@example.com",
}

// buildEnviron makes every go command compile like the release build. With -trimpath, the build cache does not depend
// on the clone's path, so all builds and all test runs share it. GOFLAGS also overrides a local -buildvcs=false.
var buildEnviron = []string{"CGO_ENABLED=0", "GOFLAGS=-trimpath -ldflags=-s"}

// publishWorkingTree commits the working tree, uncommitted changes included, to a new repository. It returns that
// repository's URL and the abbreviated commit.
func publishWorkingTree(t *testing.T) (url, commit string) {
	t.Helper()
	needTools(t, "git")
	origin := t.TempDir()
	git := func(args ...string) string {
		t.Helper()
		return run(t, "..", gitEnviron, "git", append([]string{"--git-dir=" + origin, "--work-tree=."}, args...)...)
	}
	run(t, origin, gitEnviron, "git", "init", "--quiet", "--bare")
	git("add", "--all")
	git("commit", "--quiet", "--message=Working tree")
	return "file://" + origin, git("rev-parse", "--short=12", "HEAD")
}

// buildRelease runs the release command in a clone, verifies the checksums, and returns the output directory.
func buildRelease(t *testing.T, clone string, args ...string) string {
	t.Helper()
	needTools(t, "sha256sum")
	dist := t.TempDir()
	run(t, clone, buildEnviron, "go", append([]string{"run", "./deploy/release", "-out", dist}, args...)...)
	files, err := os.ReadDir(dist)
	if err != nil {
		t.Fatal(err)
	}
	if out := run(t, dist, nil, "sha256sum", "--check", "SHA256SUMS"); strings.Count(out, "\n")+2 != len(files) {
		t.Errorf("SHA256SUMS does not cover %v:\n%s", files, out)
	}
	return dist
}

// onlyMatch returns the one path that matches a pattern in dir.
func onlyMatch(t *testing.T, dir, pattern string) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(paths) != 1 {
		t.Fatalf("%s matches %q, want one path: %v", pattern, paths, err)
	}
	return paths[0]
}

func wantText(t *testing.T, what, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%s lacks %q:\n%.4000s", what, want, text)
		}
	}
}
