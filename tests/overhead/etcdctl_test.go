//go:build integration || long

package overhead

import (
	"bytes"
	"flag"
	"os/exec"
	"testing"

	"sluice/bench/launch"
	"sluice/tests/testkit/need"
)

var checkPerf = flag.String("check-perf", "", "the load of etcdctl check perf to run against Sluice: s, m, l or xl")

// The checks of etcd's own client need a quiet machine.
func TestEtcdctlCheck(t *testing.T) {
	for check, load := range map[string]string{"perf": *checkPerf, "datascale": "s"} {
		c, member := start(t, 1)
		out, err := exec.CommandContext(t.Context(), need.Oracle(t).Etcdctl, "--endpoints="+launch.Address(member),
			"--command-timeout=2m", "check", check, "--load="+load).CombinedOutput()
		if err != nil || !bytes.Contains(out, []byte("PASS")) {
			t.Errorf("etcdctl check %s: %v\n%s", check, err, out)
		}
		c.Kill()
	}
}
