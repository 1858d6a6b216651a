//go:build integration || long

package deploy

import (
	"os"
	"path/filepath"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/jaeger"
	"sluice/tests/testkit/need"
)

// .ci/pictures runs this test.
func TestReadmeYieldsItsPictures(t *testing.T) {
	needTools(t, "bash", "chromium")
	jaegerPath, err := jaeger.Program()
	testkit.Check(t, err)
	bin := t.TempDir()
	testkit.Check(t, os.Symlink(testkit.Sluice(t), filepath.Join(bin, "sluice")))
	testkit.Check(t, os.Symlink(need.Oracle(t).Etcdctl, filepath.Join(bin, "etcdctl")))
	if *pictures == "" {
		followReadme(t, bin, jaegerPath, "../README.md", busyVariable+"=1")
	} else {
		followReadme(t, bin, jaegerPath, "../README.md")
	}
}
