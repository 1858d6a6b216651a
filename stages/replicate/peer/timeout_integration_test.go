//go:build integration || long

package peer

import (
	"net/http/httptest"
	"testing"
	"time"

	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/wait"
)

func TestLongerReadTimeoutKeepsSilentStreamOpen(t *testing.T) {
	longtest.OnlyWithoutRace(t)
	const timeout = opTimeout + 2*time.Second
	n := newNode(t, 0xa, func(c *Config, _ *httptest.Server) { c.ReadTimeout = timeout })
	silent := newEtcd(t, 0xe)
	start := time.Now()
	know(n, silent.member())
	wait.For(t, "new streams", func() bool { return silent.dials.Load() >= 4 })
	if took := time.Since(start); took < timeout {
		t.Errorf("streams were dropped after %v, want at least %v", took, timeout)
	}
}
