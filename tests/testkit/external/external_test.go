//go:build integration || long

package external_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit/external"
)

// The other test runs this one in a child process.
func TestSettingsOfTheCallerAreGone(t *testing.T) {
	external.Need(t)
	for _, name := range []string{"ETCD_NAME", "ETCDCTL_USER", "OTEL_SERVICE_NAME"} {
		if _, ok := os.LookupEnv(name); ok {
			t.Errorf("%s is set", name)
		}
	}
}

func runChild(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], append(args, "-test.v", "-test.run=CallerAreGone")...)
	cmd.Env = []string{"PWD=" + os.Getenv("PWD"), "ETCD_NAME=a", "ETCDCTL_USER=b", "OTEL_SERVICE_NAME=c"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// go test decides by this log whether a cached result is still valid.
func TestDaemonsSourceIsAnInputOfTheCachedResult(t *testing.T) {
	file := filepath.Join(t.TempDir(), "inputs")
	runChild(t, "-test.testlogfile="+file)
	inputs, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"server/rpc", "server/features/diagnosis/statuspage", "stages/apply/mvcc"} {
		if want := "open " + filepath.Join(os.Getenv("PWD"), "../../..", dir) + "\n"; !strings.Contains(string(inputs), want) {
			t.Errorf("the inputs lack %q", want)
		}
	}
}
