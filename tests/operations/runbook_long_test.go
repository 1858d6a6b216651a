//go:build long

package operations

import (
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/releases"
)

func TestReleasedRunbooksStillWork(t *testing.T) {
	t.Parallel()
	followRunbooks(t, readCommands(t, writtenFile(t, testkit.ReleasedFile(t, releases.Latest(), "docs/runbooks.md"))))
}
