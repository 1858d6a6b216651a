// Package slow keeps tests that take about a second or more out of the default form.
package slow

import (
	"os"
	"testing"

	"sluice/tests/testkit/external"
	"sluice/tests/testkit/longtest"
)

// Test skips the test in the default form. Unlike after longtest.Only, it still runs in the medium form, and therefore
// under the race detector in .ci/run full.
func Test(t testing.TB) {
	t.Helper()
	if os.Getenv(external.Variable) != "1" {
		longtest.Only(t)
	}
}
