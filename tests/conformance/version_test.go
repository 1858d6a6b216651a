//go:build long

package conformance

import (
	"net/http"
	"testing"

	"sluice/tests/testkit/wait"
)

// A load balancer that checks /version must not take back a member that has restarted behind a firewall.
func TestVersionFailsUntilARestartedMemberReachesItsPeers(t *testing.T) {
	t.Parallel()
	g := form(t, 3, true)
	cutOff := &party{Daemon: g.other(g.leader())}
	stopped(t, cutOff.Daemon)
	g.Links.Isolate(cutOff.Name)
	succeeds(t)(nil, cutOff.Spawn())
	wait.For(t, "/version with its usual body and status 503", func() bool {
		got := cutOff.plain(g.ctx, http.MethodGet, "/version", "")
		want := (&party{Daemon: g.other(cutOff.Daemon)}).plain(g.ctx, http.MethodGet, "/version", "")
		return got.status == http.StatusServiceUnavailable && want.status == http.StatusOK && got.body == want.body
	})
	g.Links.Heal()
	wait.For(t, "/version with status 200", func() bool {
		return cutOff.plain(g.ctx, http.MethodGet, "/version", "").status == http.StatusOK
	})
}
