package need

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"sluice/bench/programs"
	"sluice/tests/testkit/releases"
)

// buildRelease returns the daemon of a release, built from git history into the user's cache directory on first use.
// The release's environment variable names a program to use instead.
func buildRelease(r releases.Release) (string, error) {
	commit, env := r.Commit, r.Variable
	if program := os.Getenv(env); program != "" {
		return program, nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find a directory for releases: %w", err)
	}
	dir := filepath.Join(cache, "sluice-release", commit)
	compile := func(out, pkg string) error { return compileRelease(commit, env, out, pkg) }
	return filepath.Join(dir, "sluice"), programs.ProvideWith(dir, map[string]string{"sluice": "./server"}, compile)
}

// compileRelease builds pkg as of commit without touching the working tree.
func compileRelease(commit, env, out, pkg string) (err error) {
	if exec.Command("git", "-C", programs.Root(), "cat-file", "-e", commit).Run() != nil {
		return fmt.Errorf("%w: fetch all of it, or set %s", errNoHistory, env)
	}
	source, err := os.MkdirTemp("", "sluice-release-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(source)) }()
	archive := filepath.Join(source, "source.tar")
	text, err := exec.Command("git", "-C", programs.Root(), "archive", "-o", archive, commit).CombinedOutput()
	if err != nil {
		return fmt.Errorf("export commit %s: %w: %s", commit, err, text)
	}
	if text, err := exec.Command("tar", "-xf", archive, "-C", source).CombinedOutput(); err != nil {
		return fmt.Errorf("unpack %s: %w: %s", archive, err, text)
	}
	return programs.Build(source, out, pkg, "-buildvcs=false")
}
