package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// releaseCommit is the previous release, which this tree must be able to replace.
const releaseCommit = "9183b630b743599a63ea00c8d0ec4e09fb1a179a"

var release = sync.OnceValues(buildRelease)

// NeedRelease returns the daemon of the previous release, built from git history into the user's cache directory on
// first use. The environment variable SLUICE_RELEASE names a program to use instead. Without the history, the test is
// skipped, or fails if the variable CI is set.
func NeedRelease(t testing.TB) string {
	t.Helper()
	return need(t, "the previous release", release)
}

func buildRelease() (string, error) {
	if program := os.Getenv("SLUICE_RELEASE"); program != "" {
		return program, nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find a directory for the previous release: %w", err)
	}
	dir := filepath.Join(cache, "sluice-release", releaseCommit)
	return filepath.Join(dir, "sluice"), provideWith(dir, map[string]string{"sluice": "./server"}, compileRelease)
}

// compileRelease builds pkg as of releaseCommit without touching the working tree.
func compileRelease(out, pkg string) (err error) {
	source, err := os.MkdirTemp("", "sluice-release-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(source)) }()
	archive := filepath.Join(source, "source.tar")
	text, err := exec.Command("git", "-C", Root(), "archive", "-o", archive, releaseCommit).CombinedOutput()
	if err != nil {
		return fmt.Errorf("export commit %s (fetch the full git history or set SLUICE_RELEASE): %w: %s",
			releaseCommit, err, text)
	}
	if text, err := exec.Command("tar", "-xf", archive, "-C", source).CombinedOutput(); err != nil {
		return fmt.Errorf("unpack %s: %w: %s", archive, err, text)
	}
	return build(source, out, pkg, "-buildvcs=false")
}
