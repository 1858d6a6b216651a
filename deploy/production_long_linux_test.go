//go:build long

package deploy

import (
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/releases"
)

func TestReleasedProductionPageStillWorks(t *testing.T) {
	t.Parallel()
	followProduction(t, testkit.ReleasedFile(t, releases.Latest(), "docs/production.md"))
}
