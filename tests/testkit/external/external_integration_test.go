//go:build integration || long

package external_test

import (
	"os"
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
