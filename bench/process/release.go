package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	published "sluice/internal/releases"
)

// release is a published version of Sluice, which this tree must be able to replace.
type release struct {
	name    string // the abbreviated commit
	program func() (string, error)
}

// releases are in order of publication.
var releases = func() (all []release) {
	for _, r := range published.All() {
		all = append(all, newRelease(r.Commit, r.Variable))
	}
	return all
}()

// newRelease describes a commit. If the environment variable env is set, it names a program to use instead.
func newRelease(commit, env string) release {
	return release{commit[:7], sync.OnceValues(func() (string, error) { return buildRelease(commit, env) })}
}

func (r release) need(t testing.TB) string {
	t.Helper()
	return need(t, "release "+r.name, r.program)
}

// NeedRelease returns the daemon of the first release, built from git history into the user's cache directory on
// first use. The environment variable SLUICE_RELEASE names a program to use instead. Without the history, the test is
// skipped, or fails if the variable CI is set.
func NeedRelease(t testing.TB) string {
	t.Helper()
	return releases[0].need(t)
}

// NeedLatestRelease is like NeedRelease for the latest release. Its variable is SLUICE_LATEST_RELEASE.
func NeedLatestRelease(t testing.TB) string {
	t.Helper()
	return releases[len(releases)-1].need(t)
}

// NeedReleases is like NeedRelease for all releases, oldest first. Package internal/releases lists their variables.
func NeedReleases(t testing.TB) (programs []string) {
	t.Helper()
	for _, r := range releases {
		programs = append(programs, r.need(t))
	}
	return programs
}

// ForEachRelease runs test as a subtest with the daemon of each release.
func ForEachRelease(t *testing.T, test func(t *testing.T, program string)) {
	for _, r := range releases {
		t.Run(r.name, func(t *testing.T) { test(t, r.need(t)) })
	}
}

func buildRelease(commit, env string) (string, error) {
	if program := os.Getenv(env); program != "" {
		return program, nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find a directory for releases: %w", err)
	}
	dir := filepath.Join(cache, "sluice-release", commit)
	compile := func(out, pkg string) error { return compileRelease(commit, env, out, pkg) }
	return filepath.Join(dir, "sluice"), provideWith(dir, map[string]string{"sluice": "./server"}, compile)
}

// compileRelease builds pkg as of commit without touching the working tree.
func compileRelease(commit, env, out, pkg string) (err error) {
	if exec.Command("git", "-C", Root(), "cat-file", "-e", commit).Run() != nil {
		return fmt.Errorf("%w: fetch all of it, or set %s", errNoHistory, env)
	}
	source, err := os.MkdirTemp("", "sluice-release-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(source)) }()
	archive := filepath.Join(source, "source.tar")
	text, err := exec.Command("git", "-C", Root(), "archive", "-o", archive, commit).CombinedOutput()
	if err != nil {
		return fmt.Errorf("export commit %s: %w: %s", commit, err, text)
	}
	if text, err := exec.Command("tar", "-xf", archive, "-C", source).CombinedOutput(); err != nil {
		return fmt.Errorf("unpack %s: %w: %s", archive, err, text)
	}
	return build(source, out, pkg, "-buildvcs=false")
}
