package need

import (
	"slices"
	"testing"

	"sluice/tests/testkit/releases"
)

// ReleaseOf returns the daemon of the release with this version, such as the last one without some feature.
func ReleaseOf(t testing.TB, version string) string {
	t.Helper()
	all := releases.All()
	i := slices.IndexFunc(all, func(r releases.Release) bool { return r.Version == version })
	if i < 0 {
		t.Fatalf("there is no release %s", version)
	}
	return release(t, all[i])
}
