//go:build integration || long

package guest

import (
	"flag"
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/optional"
)

var (
	_          = flag.Bool("guest", false, "install QEMU, and run the release's files under emulation")
	_          = flag.Bool("kubelet", false, "install QEMU, and run the static pod and the chart under a kubelet")
	releaseDir = flag.String("release", "", "use the release in this `directory`, absolute or relative to the clone")
)

// hangTimeout is a deadline that only a hang reaches.
const hangTimeout = 20 * time.Minute

var must = testkit.Check

func TestMain(m *testing.M) {
	optional.Tests("guest", "TestPackage.*", "TestCompose.*", "TestPowerCut.*", "TestArm64.*")
	optional.Tests("kubelet", "TestKubelet.*")
	defer removeBuilds()
	defer testkit.CleanUp()
	m.Run()
}
