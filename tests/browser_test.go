//go:build long

package tests

import (
	"context"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"sluice/bench/programs"
	"sluice/tests/testkit/external"
	"sluice/tests/testkit/need"
)

// TestPageInBrowser runs the tests of tests/browser, a module of its own, where there is a browser.
func TestPageInBrowser(t *testing.T) {
	external.Need(t)
	if _, err := exec.LookPath("chromium"); err != nil {
		need.SkipMissing(t, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 7*time.Minute)
	defer cancel()
	test := exec.CommandContext(ctx, "go", "test", "-tags=long", "-count=1", "-timeout=6m", "-v", "./...")
	test.Dir = filepath.Join(programs.Root(), "tests", "browser")
	out, err := test.CombinedOutput()
	if err != nil {
		t.Fatalf("go test in %s: %v\n%s", test.Dir, err, out)
	}
	t.Logf("%s", out)
}
