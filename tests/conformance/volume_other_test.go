//go:build (integration || long) && !linux

package conformance

import (
	"errors"
	"testing"

	"sluice/tests/testkit/need"
)

func volume(t *testing.T, _ int) string {
	t.Helper()
	need.SkipMissing(t, errors.New("a small volume is a file system of Linux"))
	return ""
}

func enlarge(*testing.T, string) {}
