package testkit

import (
	"fmt"
	"os/exec"
	"testing"

	"sluice/tests/testkit/need"
	"sluice/tests/testkit/releases"
)

// ReleasedFile returns a file of a release from the git history. path begins at the repository's root.
func ReleasedFile(t *testing.T, r releases.Release, path string) string {
	t.Helper()
	text, err := exec.CommandContext(t.Context(), "git", "-c", "safe.directory=*", "show", r.Commit+":"+path).Output()
	if err != nil {
		need.SkipMissing(t, fmt.Errorf("read %s of %s from the git history: %w", path, r.Version, err))
	}
	return string(text)
}
